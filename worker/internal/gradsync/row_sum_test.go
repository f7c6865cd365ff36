package gradsync

import (
	"math"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// Rows with the same index are merged, all-zero rows are dropped, and clear removes the previous step's rows.
func TestRowSum(t *testing.T) {
	s := newRowSum(10, 2)
	for range 2 {
		s.clear()
		s.add(tensor.Rows{Width: 2, Packed: []float32{7, 1, 2, 3, 0, 0, 2, 5, 0, 7, 10, 20}})
		s.add(tensor.Rows{Width: 2, Packed: []float32{2, 1, 1, 9, 0, float32(math.Inf(1))}})
		want := []float32{7, 11, 22, 2, 6, 1, 9, 0, float32(math.Inf(1))}
		if !slices.Equal(s.Packed, want) || s.Len() != 3 {
			t.Fatalf("got %v, want %v", s.Packed, want)
		}
	}
	for _, index := range []float32{-1, 10} {
		func() {
			defer func() {
				if recover() == nil {
					t.Errorf("row %v of a table of 10 was added", index)
				}
			}()
			s.add(tensor.Rows{Width: 2, Packed: []float32{index, 1, 1}})
		}()
	}
}

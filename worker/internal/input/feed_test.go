package input

import (
	"fmt"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// fed returns a feed whose inputs have the given widths.
func fed(widths ...int) *Feed {
	f := &Feed{}
	for _, w := range widths {
		f.inputs = append(f.inputs, matrix{width: w})
	}
	return f
}

// fourRows is a model with four rows, and inputs of width 2 and 1.
type fourRows struct{ x, y, mask []float32 }

func (m *fourRows) Rows() int       { return 4 }
func (m *fourRows) Mask() []float32 { return m.mask }
func (m *fourRows) Inputs() []tensor.Tensor {
	return []tensor.Tensor{{Name: "x", Data: kernels.Of(m.x)}, {Name: "y", Data: kernels.Of(m.y)}}
}

// TestPaddingIsLikeASample fills only some rows of a batch. The padding rows must look like samples, because a
// model may take the logarithm of every row.
func TestPaddingIsLikeASample(t *testing.T) {
	m := &fourRows{x: make([]float32, 8), y: make([]float32, 4), mask: make([]float32, 4)}
	f, err := NewFeed(m, nil)
	if err != nil {
		t.Fatal(err)
	}
	read := func(sample int, inputs ...[]float32) error {
		for _, in := range inputs {
			for i := range in {
				in[i] = float32(10*sample + i)
			}
		}
		return nil
	}
	want := func(mask []float32, x ...float32) {
		t.Helper()
		if !slices.Equal(m.x, x) || !slices.Equal(m.mask, mask) {
			t.Errorf("rows %v with mask %v, want %v and %v", m.x, m.mask, x, mask)
		}
	}
	if err := f.Fill([]int{1, 2}, read); err != nil {
		t.Fatal(err)
	}
	want([]float32{1, 1, 0, 0}, 10, 11, 20, 21, 10, 11, 10, 11)
	if err := f.Fill(nil, read); err != nil { // only other ranks have samples in this step
		t.Fatal(err)
	}
	want([]float32{0, 0, 0, 0}, 10, 11, 20, 21, 10, 11, 10, 11)
	f.Take(&Batch{inputs: [][]float32{{30, 31, 40, 41, 50, 51}, {30, 40, 50}}}, 1, 3)
	want([]float32{1, 1, 0, 0}, 40, 41, 50, 51, 40, 41, 40, 41)
	if err := f.Fill([]int{1}, func(int, ...[]float32) error { return fmt.Errorf("no such file") }); err == nil {
		t.Error("Fill succeeded with an unreadable sample")
	}
}

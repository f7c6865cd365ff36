package gradsync

import (
	"fmt"

	"github.com/gorun-ml/gorun/kernels/vec"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// A rowSum accumulates a sparse gradient by summing rows with the same table index. Rows are stored in order of
// first appearance, which is rank order, so all ranks get bit-identical results.
type rowSum struct {
	tensor.Rows
	positions []int32 // table index -> 1-based position in Rows; 0 if absent
}

func newRowSum(rows, width int) rowSum {
	return rowSum{tensor.Rows{Width: width}, make([]int32, rows)}
}

// clear removes all rows, in time proportional to the number of stored rows.
func (s *rowSum) clear() {
	for i := range s.Len() {
		index, _ := s.At(i)
		s.positions[index] = 0
	}
	s.Packed = s.Packed[:0]
}

// add adds the rows of r to the sum. It skips all-zero rows, because they come from padding, which varies with the
// number of ranks.
func (s *rowSum) add(r tensor.Rows) {
	for i := range r.Len() {
		index, grad := r.At(i)
		if AllZero(grad) {
			continue
		}
		if index < 0 || index >= len(s.positions) {
			panic(fmt.Sprintf("sparse gradient has row %d of a table of %d", index, len(s.positions)))
		}
		if at := s.positions[index]; at > 0 {
			_, sum := s.At(int(at) - 1)
			vec.Add(sum, sum, grad)
			continue
		}
		s.Packed = append(append(s.Packed, float32(index)), grad...)
		s.positions[index] = int32(s.Len())
	}
}

// AllZero reports whether all elements of x are 0.
func AllZero(x []float32) bool {
	for _, v := range x {
		if v != 0 {
			return false
		}
	}
	return true
}

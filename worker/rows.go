package worker

import (
	"fmt"

	"github.com/gorun-ml/gorun/kernels/vec"
)

// A rowSum accumulates a sparse gradient by summing rows with the same table index. Rows are stored in order of
// first appearance, which is rank order, so all ranks get bit-identical results.
type rowSum struct {
	Rows
	places []int32 // table index -> 1-based position in Rows; 0 if absent
}

func newRowSum(rows, width int) rowSum {
	return rowSum{Rows{Width: width}, make([]int32, rows)}
}

// clear removes all rows, in time proportional to the number of stored rows.
func (s *rowSum) clear() {
	for i := range s.Len() {
		number, _ := s.At(i)
		s.places[number] = 0
	}
	s.Packed = s.Packed[:0]
}

// add adds the rows of r to the sum. It skips all-zero rows, because they come from padding, which varies with the
// number of ranks.
func (s *rowSum) add(r Rows) {
	for i := range r.Len() {
		number, grad := r.At(i)
		if zeros(grad) {
			continue
		}
		if number < 0 || number >= len(s.places) {
			panic(fmt.Sprintf("sparse gradient has row %d of a table of %d", number, len(s.places)))
		}
		if at := s.places[number]; at > 0 {
			_, sum := s.At(int(at) - 1)
			vec.Add(sum, sum, grad)
			continue
		}
		s.Packed = append(append(s.Packed, float32(number)), grad...)
		s.places[number] = int32(s.Len())
	}
}

func zeros(x []float32) bool {
	for _, v := range x {
		if v != 0 {
			return false
		}
	}
	return true
}

package worker

import (
	"fmt"

	"github.com/gorun-ml/gorun/kernels/vec"
)

// Rows is the sparse gradient of an embedding table. It stores only the rows that may be nonzero.
type Rows struct {
	Width int // elements per row
	// Packed holds the rows back to back. Each row is stored as its index in the table, followed by Width values.
	Packed []float32
}

// Len returns the number of rows.
func (r Rows) Len() int { return len(r.Packed) / (1 + r.Width) }

// At returns the table index and the gradient of the i-th row.
func (r Rows) At(i int) (number int, grad []float32) {
	row := r.Packed[i*(1+r.Width):][:1+r.Width]
	return int(row[0]), row[1:]
}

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

// Package tensor defines the named arrays and sparse gradients that package worker shares with its internal packages.
// Package worker declares public types with identical fields, and converts between the two without copying.
package tensor

import "github.com/gorun-ml/gorun/kernels"

// A Tensor is a named array that is kept in sync across ranks. Data aliases the owner's memory.
type Tensor struct {
	Name  string
	Shape []int
	Data  kernels.Vector
}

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

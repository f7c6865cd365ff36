package op

import (
	"fmt"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/vec"
)

// Embedding looks up one row of a table of shape rows × n for each ID. Its operands are the table and the IDs,
// which are non-negative integers.
type Embedding struct {
	Sparse bool // the table's gradient holds only the rows that were looked up
	Half   bool // the table is packed bfloat16, as with Linear.Half, and has no gradient
}

// Shape returns the result's shape: that of the IDs, followed by the table's width.
func (e Embedding) Shape(in []Shape) (Shape, error) {
	if len(in) != 2 || len(in[0]) != 2 || len(in[1]) == 0 {
		return nil, fmt.Errorf("embedding of %v: want a table, rows × n, and ids", in)
	}
	_, n, _ := layout{Half: e.Half}.sizes(in[0])
	return append(append(Shape{}, in[1]...), n), nil
}

// Backward returns the gradient computation for the embedding table. The IDs have no gradient.
func (e Embedding) Backward(in []Shape) Backward {
	if e.Half {
		return constant(in)
	}
	var gradient Op = embeddingGradient{Rows: in[0][0]}
	if e.Sparse {
		gradient = embeddingRows{Rows: in[0][0]}
	}
	return Backward{[]Step{{gradient, []Ref{1, Given}}}, []int{0, None}}
}

// Run copies the selected rows. It panics if an ID is out of range.
func (e Embedding) Run(c *Call) {
	rows, stride, n := c.In[0].Shape[0], c.In[0].Shape[1], last(c.Out.Shape)
	for i, id := range c.In[1].Data {
		copyRow(c.Out.Data[i*n:][:n], c.In[0].Data[row(id, i, rows)*stride:][:stride], e.Half)
	}
}

// copyRow copies a row of a table, which is bfloat16 if half is set.
func copyRow(to, from []float32, half bool) {
	if half {
		kernels.Convert(kernels.Of(to), kernels.Vector{Type: kernels.BFloat16, Bytes: kernels.Of(from).Bytes})
	} else {
		copy(to, from)
	}
}

// embeddingGradient computes the dense gradient of an embedding table that has Rows rows.
type embeddingGradient struct{ Rows int }

func (e embeddingGradient) Shape(in []Shape) (Shape, error) { return Shape{e.Rows, last(in[1])}, nil }

func (embeddingGradient) Backward(in []Shape) Backward { return constant(in) }

func (e embeddingGradient) Run(c *Call) {
	clear(c.Out.Data)
	n := last(c.Out.Shape)
	for i, id := range c.In[0].Data {
		to := c.Out.Data[row(id, i, e.Rows)*n:][:n]
		vec.Add(to, to, c.In[1].Data[i*n:])
	}
}

// embeddingRows computes the sparse gradient of an embedding table of width n, with shape ids × (1 + n). Each entry
// is a row index followed by that row's gradient. Later processing then costs time proportional to the number of
// lookups, not to the size of the table.
type embeddingRows struct{ Rows int }

func (embeddingRows) Shape(in []Shape) (Shape, error) {
	return Shape{in[0].Size(), 1 + last(in[1])}, nil
}

func (embeddingRows) Backward(in []Shape) Backward { return constant(in) }

func (embeddingRows) Sparse() {}

func (e embeddingRows) Run(c *Call) {
	n := c.Out.Shape[1] - 1
	for i, id := range c.In[0].Data {
		to := c.Out.Data[i*(1+n):][:1+n]
		to[0] = float32(row(id, i, e.Rows))
		copy(to[1:], c.In[1].Data[i*n:])
	}
}

// row converts an embedding ID to an index into a table with the given number of rows. It panics with an
// IndexError, which names the ID's position i, if the ID is invalid.
func row(id float32, i, rows int) int {
	if !(id >= 0 && id < float32(rows)) || id != float32(int(id)) {
		panic(&IndexError{fmt.Sprintf("embedding: id %d is %g", i, id), rows})
	}
	return int(id)
}

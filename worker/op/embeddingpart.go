package op

import (
	"fmt"

	"github.com/gorun-ml/gorun/kernels/vec"
)

// EmbeddingPart is an Embedding whose operand is some rows of a table. An id of another row gets zeros,
// so that Leave makes the whole table's result of those of its parts.
type EmbeddingPart struct {
	Rows int  // of the whole table
	From int  // the number of the operand's first row
	Half bool // as an Embedding's
}

// Shape is an Embedding's.
func (e EmbeddingPart) Shape(in []Shape) (Shape, error) {
	s, err := Embedding{Half: e.Half}.Shape(in)
	if err == nil && (e.From < 0 || e.From+in[0][0] > e.Rows) {
		return nil, fmt.Errorf("embedding of %d rows from row %d on: the table has %d", in[0][0], e.From, e.Rows)
	}
	return s, err
}

// Backward is for the rows only.
func (e EmbeddingPart) Backward(in []Shape) Backward {
	if e.Half {
		return constant(in)
	}
	return Backward{[]Step{{embeddingPartGradient{e.Rows, e.From, in[0][0]}, []Ref{1, Given}}}, []int{0, None}}
}

// Run copies rows. It panics at an id that the whole table hasn't.
func (e EmbeddingPart) Run(c *Call) {
	rows, stride, n := c.In[0].Shape[0], c.In[0].Shape[1], last(c.Out.Shape)
	for i, id := range c.In[1].Data {
		to := c.Out.Data[i*n:][:n]
		if r := row(id, i, e.Rows) - e.From; r >= 0 && r < rows {
			copyRow(to, c.In[0].Data[r*stride:][:stride], e.Half)
		} else {
			clear(to)
		}
	}
}

// embeddingPartGradient adds up the gradients of each of the part's rows.
type embeddingPartGradient struct {
	Rows, From int // as the EmbeddingPart's
	Has        int // rows
}

func (e embeddingPartGradient) Shape(in []Shape) (Shape, error) {
	return Shape{e.Has, last(in[1])}, nil
}

func (embeddingPartGradient) Backward(in []Shape) Backward { return constant(in) }

func (e embeddingPartGradient) Run(c *Call) {
	clear(c.Out.Data)
	n := last(c.Out.Shape)
	for i, id := range c.In[0].Data {
		if r := row(id, i, e.Rows) - e.From; r >= 0 && r < e.Has {
			to := c.Out.Data[r*n:][:n]
			vec.Add(to, to, c.In[1].Data[i*n:])
		}
	}
}

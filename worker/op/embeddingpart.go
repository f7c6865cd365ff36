package op

import (
	"fmt"

	"github.com/gorun-ml/gorun/kernels/vec"
)

// EmbeddingPart is an Embedding on one tensor-parallel shard, which holds a range of the table's rows. IDs outside
// that range give zeros, so an all-reduce of the shards' results (the [Leave] operator) gives the full result.
type EmbeddingPart struct {
	Rows int  // number of rows in the full table
	From int  // index of the shard's first row
	Half bool // the table is packed bfloat16, and has no gradient
}

// Shape returns the same shape as Embedding.Shape.
func (e EmbeddingPart) Shape(in []Shape) (Shape, error) {
	s, err := Embedding{Half: e.Half}.Shape(in)
	if err == nil && (e.From < 0 || e.From+in[0][0] > e.Rows) {
		return nil, fmt.Errorf("embedding of %d rows starting at row %d: the table has %d", in[0][0], e.From, e.Rows)
	}
	return s, err
}

// Backward returns a gradient for the shard's rows only.
func (e EmbeddingPart) Backward(in []Shape) Backward {
	if e.Half {
		return constant(in)
	}
	return Backward{[]Step{{embeddingPartGradient{e.Rows, e.From, in[0][0]}, []Ref{1, Given}}}, []int{0, None}}
}

// Run copies the selected rows. It panics if an ID is out of range for the full table.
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

// embeddingPartGradient computes the gradient of the embedding table rows that one tensor-parallel shard holds.
type embeddingPartGradient struct {
	Rows, From int // rows in the full table, and index of the shard's first row
	Has        int // number of rows in the shard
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

package model

import (
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/op"
)

// Indices reports, for each input, whether it holds class indices or embedding IDs, and their valid range.
func (m *Model) Indices() []worker.Index { return m.batch.Indices }

// Index returns the range of indices that an operator accepts as its second operand, given the shape of its first
// operand. It returns the zero Index if the second operand is not an index.
func Index(o op.Op, first op.Shape) worker.Index {
	switch o := o.(type) {
	case op.CrossEntropyPart:
		return Index(op.CrossEntropyIndex{}, op.Shape{o.Classes})
	case op.EmbeddingPart:
		return Index(op.Embedding{}, op.Shape{o.Rows})
	case op.CrossEntropyIndex:
		return worker.Index{Below: first[len(first)-1], Negative: true, What: "classes, the model's outputs"}
	case op.Embedding:
		return worker.Index{Below: first[0], What: "rows of a table"}
	}
	return worker.Index{}
}

// indices returns, for each input, the tightest index range that any operator requires of it.
func (t *tape) indices(inputs ...*node) []worker.Index {
	all := make([]worker.Index, len(inputs))
	for _, n := range t.applied {
		for i, in := range inputs {
			if len(n.in) < 2 || n.in[1] != in {
				continue
			}
			if x := Index(n.op, n.in[0].shape); x.Below > 0 && (all[i].Below == 0 || x.Below < all[i].Below) {
				all[i] = x
			}
		}
	}
	return all
}

package model

import (
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/op"
)

// Indices says which inputs are class numbers, or rows of an embedding's table.
func (m *Model) Indices() []worker.Index { return m.batch.Indices }

// Index is what an operator takes its second operand for, given the shape of the first: numbers of
// something, or any numbers.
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

// indices finds the operators that take an input for numbers of something.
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

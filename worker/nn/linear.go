package nn

import (
	"cmp"

	"github.com/gorun-ml/gorun/worker/op"
)

// Linear is x·weight + bias along the last dimension. The weight is in × out: torch's,
// transposed.
//
// In a divided model each part has some of the outputs. If x is divided already, each has the weights of
// its own inputs instead, and the result is whole: two Linear layers in a row cost one sum.
type Linear struct {
	Out        int    // units
	NoBias     bool   // leaves the bias out
	Init       Init   // of the weight; HeNormal if nil
	Transposed bool   // the weight is out × in, as torch's
	Tied       string // the full name of an earlier Embedding's weight, which is this layer's too

	// Where the outputs go into an op.Attention, these keep its heads together in a divided model.
	Heads  int // each block of the outputs has so many, or so many groups that share their keys
	Blocks int // of the outputs: 3 for queries, keys and values in one product; 0 means 1

	relu bool
}

// Apply multiplies.
func (l Linear) Apply(b *Builder, x Value) Value {
	if len(x.Shape) < 2 {
		return b.Fail("Linear wants rows × … × in, and gets %v: use Flatten or an Embedding before it", x.Shape)
	}
	inputs, outputs := l.layouts(b, x)
	w := l.weight(b, x.Shape[len(x.Shape)-1], inputs, outputs)
	operands := []Value{x, w.Value}
	if !l.NoBias {
		operands = append(operands, b.tensor(Param, "bias", Zeros, Shape{l.Out}, false, outputs).Value)
	}
	product := op.Linear{Bias: !l.NoBias, TransB: l.Transposed || l.Tied != "", Half: w.half}
	adapter, adapted := b.adapter(l)
	if !adapted {
		product.ReLU = l.relu
		return b.Op(product, operands...)
	}
	y := b.Op(op.Add{}, b.Op(product, operands...), adapter.apply(b, x, l.Out, inputs, outputs))
	if l.relu {
		return b.Op(op.ReLU{}, y)
	}
	return y
}

// layouts say how the layer's inputs or its outputs are divided, each as if it were axis 0.
func (l Linear) layouts(b *Builder, x Value) (inputs, outputs layout) {
	switch {
	case l.Tied != "":
		return layout{}, b.tables[l.Tied].layout
	case l.Heads == 0 && x.layout.axis == len(x.Shape)-1 && x.layout.even():
		return x.layout.along(0), layout{}
	}
	return layout{}, b.layout("the result", Division{Blocks: l.Blocks, Heads: l.Heads}, Shape{l.Out})
}

func (l Linear) weight(b *Builder, in int, inputs, outputs layout) matrix {
	initial := l.Init.or(HeNormal)
	switch {
	case l.Tied != "":
		table, ok := b.tables[l.Tied]
		if !ok || !table.whole.Equal(Shape{l.Out, in}) {
			b.Fail("Linear is tied to %s, which is not the %d × %d weight of an earlier Embedding that is not Sparse", l.Tied, l.Out, in)
		}
		return table
	case l.Transposed:
		return b.matrix("weight", initial.transposed(), l.Out, in, cmp.Or(inputs.along(1), outputs))
	}
	return b.matrix("weight", initial, in, l.Out, cmp.Or(inputs, outputs.along(1)))
}

func (l Linear) withReLU() Layer {
	l.relu = true
	return l
}

func (l Linear) endsInReLU() bool { return l.relu }

package nn

import (
	"cmp"

	"github.com/gorun-ml/gorun/worker/op"
)

// Linear computes x·weight + bias over the last dimension. By default the weight has shape in × out, which is the
// transpose of PyTorch's.
//
// Under tensor parallelism the layer is column-parallel: each shard computes some of the outputs. If x is already
// sharded, the layer is row-parallel instead: each shard holds the weights for its own inputs, and the result is
// replicated. Two consecutive Linear layers therefore cost one all-reduce.
type Linear struct {
	Out        int    // number of output features
	NoBias     bool   // omits the bias
	Init       Init   // weight initializer; HeNormal if nil
	Transposed bool   // stores the weight as out × in, as PyTorch does
	Tied       string // full name of an earlier Embedding's weight to share (weight tying)

	// If the output feeds an op.Attention, Heads and Blocks keep tensor parallelism from splitting a head.
	Heads  int // heads per block of the output, or key-value groups in grouped-query attention
	Blocks int // blocks in the output: 3 for a fused query, key and value projection; 0 means 1

	relu bool
}

// Apply applies the linear transformation to x.
func (l Linear) Apply(b *Builder, x Value) Value {
	if len(x.Shape) < 2 {
		return b.Fail("Linear expects batch × … × in, got %v: use Flatten or an Embedding before it", x.Shape)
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

// layouts returns how the layer's input features and output features are sharded. Both layouts use axis 0.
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
			b.Fail("Linear is tied to %s, which is not the %d × %d weight of an earlier Embedding that is not Sparse",
				l.Tied, l.Out, in)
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

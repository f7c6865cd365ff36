package nn

import "github.com/gorun-ml/gorun/worker/op"

// Linear is x·weight + bias along the last dimension. The weight is in × out: torch's,
// transposed.
type Linear struct {
	Out        int    // units
	NoBias     bool   // leaves the bias out
	Init       Init   // of the weight; HeNormal if nil
	Transposed bool   // the weight is out × in, as torch's
	Tied       string // the full name of an earlier Embedding's weight, which is this layer's too

	relu bool
}

// Apply multiplies.
func (l Linear) Apply(b *Builder, x Value) Value {
	if len(x.Shape) < 2 {
		return b.Fail("Linear wants rows × … × in, and gets %v: use Flatten or an Embedding before it", x.Shape)
	}
	w := l.weight(b, x.Shape[len(x.Shape)-1])
	operands := []Value{x, w.Value}
	if !l.NoBias {
		operands = append(operands, b.Param("bias", Zeros, l.Out))
	}
	product := op.Linear{Bias: !l.NoBias, TransB: l.Transposed || l.Tied != "", Half: w.half}
	adapter, adapted := b.adapter(l)
	if !adapted {
		product.ReLU = l.relu
		return b.Op(product, operands...)
	}
	y := b.Op(op.Add{}, b.Op(product, operands...), adapter.apply(b, x, l.Out))
	if l.relu {
		return b.Op(op.ReLU{}, y)
	}
	return y
}

func (l Linear) weight(b *Builder, in int) matrix {
	initial := l.Init.or(HeNormal)
	switch {
	case l.Tied != "":
		table, ok := b.tables[l.Tied]
		if !ok || !table.whole.Equal(Shape{l.Out, in}) {
			b.Fail("Linear is tied to %s, which is not the %d × %d weight of an earlier Embedding that is not Sparse", l.Tied, l.Out, in)
		}
		return table
	case l.Transposed:
		return b.matrix("weight", initial.transposed(), l.Out, in)
	}
	return b.matrix("weight", initial, in, l.Out)
}

func (l Linear) withReLU() Layer {
	l.relu = true
	return l
}

func (l Linear) endsInReLU() bool { return l.relu }

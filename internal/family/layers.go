package family

import (
	"strconv"

	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

// dense is torch's Linear, which begins as transformers' do where it is new.
func dense(out int, bias bool) nn.Linear {
	return nn.Linear{Out: out, NoBias: !bias, Transposed: true, Init: nn.Normal(0.02)}
}

// headed is dense for queries, keys or values, which a divided model cuts between so many groups of heads.
func headed(out, groups int, bias bool) nn.Linear {
	l := dense(out, bias)
	l.Heads = groups
	return l
}

// table is an embedding.
func table(rows, width int) nn.Embedding {
	return nn.Embedding{Vocabulary: rows, Width: width, Init: nn.Normal(0.02)}
}

// drop applies a dropout, unless that would drop nothing.
func drop(b *nn.Builder, name string, p float32, x nn.Value) nn.Value {
	if p == 0 {
		return x
	}
	return b.Apply(name, nn.Dropout{P: p}, x)
}

// dropout is that of the probabilities of the attention in b's layer.
func dropout(b *nn.Builder, p float32) op.Dropout {
	if p == 0 {
		return op.Dropout{}
	}
	return op.Dropout{P: p, Layer: b.Path() + ".attention"}
}

// stack applies n blocks, named by their numbers under name.
func stack(b *nn.Builder, name string, n int, x nn.Value, block func(b *nn.Builder, i int, x nn.Value) nn.Value) nn.Value {
	for i := range n {
		x = b.Apply(name+"."+strconv.Itoa(i), nn.Func(func(b *nn.Builder, x nn.Value) nn.Value { return block(b, i, x) }), x)
	}
	return x
}

// add is x + y.
func add(b *nn.Builder, x, y nn.Value) nn.Value { return b.Op(op.Add{}, x, y) }

// reshape is x with other sizes, as op.Reshape takes them.
func reshape(b *nn.Builder, x nn.Value, to ...int) nn.Value {
	return b.Op(op.Reshape{To: op.DimsOf(to...)}, x)
}

// compare is 1 where x stands to a number as f says, and 0 elsewhere.
func compare(b *nn.Builder, x nn.Value, f string, number int) nn.Value {
	return b.Op(op.Pairwise{F: f}, x, b.Constant("number", func(to []float32) { to[0] = float32(number) }, 1))
}

// first is what the first place of each row holds: rows × width.
func first(b *nn.Builder, x nn.Value) nn.Value {
	return reshape(b, b.Op(op.Slice{Axis: 1, End: 1, Step: 1}, x), 0, -1)
}

// last is what x holds at each row's last token that is no padding: rows × width.
func last(b *nn.Builder, x, ids nn.Value, pad int) nn.Value {
	text := compare(b, ids, "!=", pad)
	end := b.Op(op.Mul{}, text, compare(b, b.Op(op.SumBefore{Reverse: true}, text), "==", 0))
	return reshape(b, b.Op(op.Product{}, reshape(b, end, 0, 1, -1), x), 0, -1)
}

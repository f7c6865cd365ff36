package family

import (
	"strconv"

	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

// dense returns a layer like PyTorch's Linear. New weights are initialized as in transformers.
func dense(out int, bias bool) nn.Linear {
	return nn.Linear{Out: out, NoBias: !bias, Transposed: true, Init: nn.Normal(0.02)}
}

// headed returns a linear layer for an attention query, key or value projection. Its outputs form the given number
// of groups of attention heads, and tensor parallelism never splits a group across ranks.
func headed(out, groups int, bias bool) nn.Linear {
	l := dense(out, bias)
	l.Heads = groups
	return l
}

// table returns an embedding table.
func table(rows, width int) nn.Embedding {
	return nn.Embedding{Vocabulary: rows, Width: width, Init: nn.Normal(0.02)}
}

// drop applies dropout, unless p is 0.
func drop(b *nn.Builder, name string, p float32, x nn.Value) nn.Value {
	if p == 0 {
		return x
	}
	return b.Apply(name, nn.Dropout{P: p}, x)
}

// dropout returns the dropout for the attention probabilities in b's current layer.
func dropout(b *nn.Builder, p float32) op.Dropout {
	if p == 0 {
		return op.Dropout{}
	}
	return op.Dropout{P: p, Layer: b.Path() + ".attention"}
}

// stack applies n blocks, named name.0, name.1, and so on.
func stack(b *nn.Builder, name string, n int, x nn.Value, block func(b *nn.Builder, i int, x nn.Value) nn.Value) nn.Value {
	for i := range n {
		x = b.Apply(name+"."+strconv.Itoa(i), nn.Func(func(b *nn.Builder, x nn.Value) nn.Value { return block(b, i, x) }), x)
	}
	return x
}

// add returns x + y.
func add(b *nn.Builder, x, y nn.Value) nn.Value { return b.Op(op.Add{}, x, y) }

// reshape returns x with the given shape. As in op.Reshape, a 0 keeps the size of that dimension, and a -1 is
// inferred.
func reshape(b *nn.Builder, x nn.Value, to ...int) nn.Value {
	return b.Op(op.Reshape{To: op.DimsOf(to...)}, x)
}

// compare compares each element of x with number, using the op.Pairwise comparison named f. The result is 1 where
// the comparison is true, and 0 elsewhere.
func compare(b *nn.Builder, x nn.Value, f string, number int) nn.Value {
	return b.Op(op.Pairwise{F: f}, x, b.Constant("number", func(to []float32) { to[0] = float32(number) }, 1))
}

// first returns x at the first position of each sequence, as rows × width.
func first(b *nn.Builder, x nn.Value) nn.Value {
	return reshape(b, b.Op(op.Slice{Axis: 1, End: 1, Step: 1}, x), 0, -1)
}

// last returns x at the last non-padding token of each sequence, as rows × width.
func last(b *nn.Builder, x, ids nn.Value, pad int) nn.Value {
	text := compare(b, ids, "!=", pad)
	end := b.Op(op.Mul{}, text, compare(b, b.Op(op.SumBefore{Reverse: true}, text), "==", 0))
	return reshape(b, b.Op(op.Product{}, reshape(b, end, 0, 1, -1), x), 0, -1)
}

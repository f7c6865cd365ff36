package nn

import (
	"math"

	"github.com/gorun-ml/gorun/worker/op"
)

// MultiHeadAttention lets each place of a sequence, rows × places × width, look at the
// others. Its parameters are qkv, which makes queries, keys and values in one product, and
// out.
type MultiHeadAttention struct {
	Heads  int
	Causal bool // places look at themselves and those before only
	Init   Init // of qkv's weight; Normal(0.02) if nil
	Out    Init // of out's weight; Init if nil
}

// Apply attends.
func (l MultiHeadAttention) Apply(b *Builder, x Value) Value {
	if len(x.Shape) != 3 || l.Heads < 1 || x.Shape[2]%l.Heads != 0 {
		return b.Fail("MultiHeadAttention wants rows × places × width, the width a multiple of its %d heads, and gets %v", l.Heads, x.Shape)
	}
	width, initial := x.Shape[2], l.Init.or(Normal(0.02))
	qkv := b.Apply("qkv", Linear{Out: 3 * width, Heads: l.Heads, Blocks: 3, Init: initial}, x)
	y := b.Op(op.Attention{Heads: l.Heads, Causal: l.Causal}, qkv)
	return b.Apply("out", Linear{Out: width, Init: l.Out.or(initial)}, y)
}

// TransformerBlock is attention and two Linear layers, each after a LayerNorm and inside a
// Residual, as in GPT-2 (Radford et al. 2019).
type TransformerBlock struct {
	Heads   int
	Hidden  int     // units between the Linear layers; 0 means 4 × width
	Causal  bool    // places look at themselves and those before only
	Dropout float32 // of what is added
	Depth   int     // blocks in the network: initial weights of what is added are divided by √(2·Depth); 0 means 1
}

// Apply applies both parts.
func (l TransformerBlock) Apply(b *Builder, x Value) Value {
	if len(x.Shape) != 3 {
		return b.Fail("TransformerBlock wants rows × places × width, and gets %v", x.Shape)
	}
	width, hidden := x.Shape[2], l.Hidden
	if hidden == 0 {
		hidden = 4 * width
	}
	last := Normal(0.02 / math.Sqrt(2*float64(max(l.Depth, 1))))
	attention := Sequential{
		Name("norm1", LayerNorm{}),
		Name("attention", MultiHeadAttention{Heads: l.Heads, Causal: l.Causal, Out: last}),
	}
	feed := Sequential{
		Name("norm2", LayerNorm{}),
		Name("linear1", Linear{Out: hidden, Init: Normal(0.02)}),
		GELU{},
		Name("linear2", Linear{Out: width, Init: last}),
	}
	if l.Dropout > 0 {
		attention = append(attention, Name("dropout1", Dropout{l.Dropout}))
		feed = append(feed, Name("dropout2", Dropout{l.Dropout}))
	}
	return Residual{Body: feed}.Apply(b, Residual{Body: attention}.Apply(b, x))
}

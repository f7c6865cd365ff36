package nn

import (
	"math"

	"github.com/gorun-ml/gorun/worker/op"
)

// MultiHeadAttention is multi-head self-attention over an input of shape batch × sequence × width. It has two
// Linear layers: qkv computes the queries, keys and values in one matrix multiplication, and out is the output
// projection.
type MultiHeadAttention struct {
	Heads  int
	Causal bool // each position attends only to itself and to earlier positions
	Init   Init // initializer of qkv's weight; Normal(0.02) if nil
	Out    Init // initializer of out's weight; Init if nil
}

// Apply applies self-attention to x.
func (l MultiHeadAttention) Apply(b *Builder, x Value) Value {
	if len(x.Shape) != 3 || l.Heads < 1 || x.Shape[2]%l.Heads != 0 {
		return b.Fail("MultiHeadAttention expects batch × sequence × width with a width divisible by its %d heads, got %v",
			l.Heads, x.Shape)
	}
	width, initial := x.Shape[2], l.Init.or(Normal(0.02))
	qkv := b.Apply("qkv", Linear{Out: 3 * width, Heads: l.Heads, Blocks: 3, Init: initial}, x)
	y := b.Op(op.Attention{Heads: l.Heads, Causal: l.Causal}, qkv)
	return b.Apply("out", Linear{Out: width, Init: l.Out.or(initial)}, y)
}

// TransformerBlock is a pre-norm transformer block, as in GPT-2 (Radford et al. 2019). It applies self-attention
// and then a two-layer MLP. Each of the two has a LayerNorm in front of it and a residual connection around it.
type TransformerBlock struct {
	Heads   int
	Hidden  int     // hidden size of the MLP; 0 means 4 × width
	Causal  bool    // each position attends only to itself and to earlier positions
	Dropout float32 // dropout probability at the end of each residual branch
	// Depth is the number of blocks in the network; 0 means 1. The initial weights of the last layer of each
	// residual branch are divided by √(2·Depth).
	Depth int
}

// Apply applies the attention and the MLP to x.
func (l TransformerBlock) Apply(b *Builder, x Value) Value {
	if len(x.Shape) != 3 {
		return b.Fail("TransformerBlock expects batch × sequence × width, got %v", x.Shape)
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

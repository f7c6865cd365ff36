package family

import (
	"cmp"
	"errors"

	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

// encoder holds the settings that BERT and ViT share. Both consist of blocks with bidirectional attention.
type encoder struct {
	Width         int        `json:"hidden_size"`
	Hidden        int        `json:"intermediate_size"`
	Layers        int        `json:"num_hidden_layers"`
	Heads         int        `json:"num_attention_heads"`
	Activation    activation `json:"hidden_act"`
	Eps           float32    `json:"layer_norm_eps"`
	Dropout       float32    `json:"hidden_dropout_prob"`
	DropAttention float32    `json:"attention_probs_dropout_prob"`
}

// baseEncoder returns the settings of BERT-base.
func baseEncoder(dropout float32) encoder {
	return encoder{Width: 768, Hidden: 3072, Layers: 12, Heads: 12, Activation: "gelu", Eps: 1e-12, Dropout: dropout, DropAttention: dropout}
}

func (e encoder) check() error {
	return cmp.Or(
		within(maxLayers, sizes{"num_hidden_layers": e.Layers}),
		within(maxUnits, sizes{"hidden_size": e.Width, "intermediate_size": e.Hidden}),
		divides("num_attention_heads", e.Heads, "hidden_size", e.Width),
		e.Activation.check("hidden_act"),
		positive("layer_norm_eps", e.Eps),
		fractions{"hidden_dropout_prob": e.Dropout, "attention_probs_dropout_prob": e.DropAttention}.check(),
	)
}

func (e encoder) norm(b *nn.Builder, name string, x nn.Value) nn.Value {
	return b.Apply(name, nn.LayerNorm{Eps: e.Eps}, x)
}

// attend computes self-attention, with queries, keys and values from the three named layers. An optional mask hides
// padding.
func (e encoder) attend(b *nn.Builder, layers [3]string, bias bool, x nn.Value, mask ...nn.Value) nn.Value {
	var qkv []nn.Value
	for _, name := range layers {
		qkv = append(qkv, b.Apply(name, headed(e.Width, e.Heads, bias), x))
	}
	attention := op.Attention{Heads: e.Heads, Masked: len(mask) > 0, Dropout: dropout(b, e.DropAttention)}
	return b.Op(attention, append([]nn.Value{b.Op(op.Concat{Axis: 2}, qkv...)}, mask...)...)
}

// expand applies a linear layer with the given number of units, and then the activation.
func (e encoder) expand(b *nn.Builder, name string, units int, x nn.Value) nn.Value {
	return b.Apply(name+"_act", activations[e.Activation], b.Apply(name, dense(units, true), x))
}

// feed applies the feed-forward network of a transformer block, followed by dropout. wide names the linear layer
// that expands x to the hidden size, and narrow names the one that projects it back.
func (e encoder) feed(b *nn.Builder, wide, narrow string, x nn.Value) nn.Value {
	x = b.Apply(narrow, dense(e.Width, true), e.expand(b, wide, e.Hidden, x))
	return drop(b, narrow+"_dropout", e.Dropout, x)
}

// errUntied is the error for a masked language model whose output layer is not tied to its embedding. Such models
// are unsupported because versions of transformers name their last bias differently.
var errUntied = errors.New("tie_word_embeddings is false, which is not supported for a masked language model: set Classes for a classifier")

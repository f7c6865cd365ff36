package family

import (
	"cmp"

	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

// gpt2 is the decoder of Radford et al. 2019. The linear layers of its blocks store their weights with shape inputs
// × outputs, the transpose of PyTorch's Linear.
type gpt2 struct {
	tokens
	aliases
	AliasPlaces int `json:"max_position_embeddings"`

	Places     int        `json:"n_positions"`
	Width      int        `json:"n_embd"`
	Layers     int        `json:"n_layer"`
	Heads      int        `json:"n_head"`
	Hidden     int        `json:"n_inner"`
	Activation activation `json:"activation_function"`
	Eps        float32    `json:"layer_norm_epsilon"`

	DropInput     float32 `json:"embd_pdrop"`
	DropAttention float32 `json:"attn_pdrop"`
	DropAdded     float32 `json:"resid_pdrop"`

	Scaled        bool `json:"scale_attn_weights"`
	ScaledByLayer bool `json:"scale_attn_by_inverse_layer_idx"`
	Cross         bool `json:"add_cross_attention"`
}

func newGPT2() network {
	return &gpt2{
		tokens: tokens{Vocabulary: 50257, Ends: numbers{50256}, Tied: true},
		Places: 1024, Width: 768, Layers: 12, Heads: 12, Activation: "gelu_new", Eps: 1e-5,
		DropInput: 0.1, DropAttention: 0.1, DropAdded: 0.1, Scaled: true,
	}
}

func (g *gpt2) traits(t *Traits) error {
	g.Width, g.Places = cmp.Or(g.AliasWidth, g.Width), cmp.Or(g.AliasPlaces, g.Places)
	g.Layers, g.Heads = cmp.Or(g.AliasLayers, g.Layers), cmp.Or(g.AliasHeads, g.Heads)
	t.Writes, g.Hidden = true, cmp.Or(g.Hidden, 4*g.Width)
	return cmp.Or(
		g.text(t, "n_positions", g.Places),
		within(maxLayers, sizes{"n_layer": g.Layers}),
		within(maxUnits, sizes{"n_embd": g.Width, "n_inner": g.Hidden}),
		divides("n_head", g.Heads, "n_embd", g.Width),
		g.Activation.check("activation_function"),
		positive("layer_norm_epsilon", g.Eps),
		fractions{"embd_pdrop": g.DropInput, "attn_pdrop": g.DropAttention, "resid_pdrop": g.DropAdded}.check(),
		only("scale_attn_weights", g.Scaled, true),
		only("scale_attn_by_inverse_layer_idx", g.ScaledByLayer, false),
		only("add_cross_attention", g.Cross, false),
	)
}

func (g *gpt2) describe(d *Description, t Task, traits Traits) (string, error) {
	c := decoder{names: names{body: "transformer", parts: []string{"wte", "wpe", "h", "ln_f"}}, layer: g.body}
	if g.Tied {
		c.table = "transformer.wte.weight"
	}
	c.describe(d, t, traits)
	return "GPT2ForSequenceClassification", nil
}

func (g *gpt2) body(b *nn.Builder, ids nn.Value) nn.Value {
	x := b.Apply("wte", table(g.Vocabulary, g.Width), ids)
	x = add(b, x, b.Apply("wpe", table(g.Places, g.Width), b.Places(ids.Shape[1])))
	x = stack(b, "h", g.Layers, drop(b, "drop", g.DropInput, x), g.block)
	return b.Apply("ln_f", nn.LayerNorm{Eps: g.Eps}, x)
}

func (g *gpt2) block(b *nn.Builder, _ int, x nn.Value) nn.Value {
	linear := func(name string, out int, x nn.Value) nn.Value {
		return b.Apply(name, nn.Linear{Out: out, Init: nn.Normal(0.02)}, x)
	}
	qkv := nn.Linear{Out: 3 * g.Width, Heads: g.Heads, Blocks: 3, Init: nn.Normal(0.02)}
	y := b.Apply("attn.c_attn", qkv, b.Apply("ln_1", nn.LayerNorm{Eps: g.Eps}, x))
	y = b.Op(op.Attention{Heads: g.Heads, Causal: true, Dropout: dropout(b, g.DropAttention)}, y)
	x = add(b, drop(b, "attn.resid_dropout", g.DropAdded, linear("attn.c_proj", g.Width, y)), x)

	y = linear("mlp.c_fc", g.Hidden, b.Apply("ln_2", nn.LayerNorm{Eps: g.Eps}, x))
	y = linear("mlp.c_proj", g.Width, b.Apply("mlp.act", activations[g.Activation], y))
	return add(b, drop(b, "mlp.dropout", g.DropAdded, y), x)
}

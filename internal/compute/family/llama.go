package family

import (
	"cmp"
	"fmt"

	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

// llama is the decoder of Touvron et al. 2023, and its close variants. Mistral adds sliding-window attention, Qwen
// 2 adds biases, and Qwen 3 normalizes queries and keys.
type llama struct {
	tokens
	rope
	Places     int        `json:"max_position_embeddings"`
	Width      int        `json:"hidden_size"`
	Hidden     int        `json:"intermediate_size"`
	Layers     int        `json:"num_hidden_layers"`
	Heads      int        `json:"num_attention_heads"`
	Groups     *int       `json:"num_key_value_heads"`
	Size       int        `json:"head_dim"`
	Activation activation `json:"hidden_act"`
	Eps        float32    `json:"rms_norm_eps"`
	Dropout    float32    `json:"attention_dropout"`
	Bias       bool       `json:"attention_bias"`
	GateBias   bool       `json:"mlp_bias"`

	Window     *int     `json:"sliding_window"`
	Slides     bool     `json:"use_sliding_window"`
	FullLayers int      `json:"max_window_layers"`
	LayerTypes []string `json:"layer_types"`

	kind    string // the prefix of the class names in transformers
	rotary  op.Rotary
	windows []int // of each layer
}

func newLlama() network {
	return &llama{
		kind: "Llama", tokens: tokens{Vocabulary: 32000, Ends: numbers{2}},
		Places: 2048, Width: 4096, Hidden: 11008, Layers: 32, Heads: 32, Activation: "silu", Eps: 1e-6,
	}
}

func newMistral() network {
	l := newLlama().(*llama)
	l.kind, l.Places, l.Hidden, l.Groups, l.Window = "Mistral", 131072, 14336, new(8), new(4096)
	return l
}

func newQwen2() network {
	l := newLlama().(*llama)
	l.kind, l.tokens, l.Places, l.Hidden = "Qwen2", tokens{Vocabulary: 151936}, 32768, 22016
	l.Groups, l.Window, l.FullLayers = new(32), new(4096), 28
	return l
}

func newQwen3() network {
	l := newQwen2().(*llama)
	l.kind, l.Size = "Qwen3", 128
	return l
}

func (l *llama) traits(t *Traits) (err error) {
	t.Writes = true
	l.Groups, l.Size = cmp.Or(l.Groups, &l.Heads), cmp.Or(l.Size, l.Width/max(l.Heads, 1))
	if err := cmp.Or(
		l.text(t, "max_position_embeddings", l.Places),
		within(maxLayers, sizes{"num_hidden_layers": l.Layers, "num_attention_heads": l.Heads}),
		within(maxUnits, sizes{"hidden_size": l.Width, "intermediate_size": l.Hidden}),
		within(maxUnits, sizes{"head_dim": l.Size}),
		divides("num_key_value_heads", *l.Groups, "num_attention_heads", l.Heads),
		l.Activation.check("hidden_act"),
		positive("rms_norm_eps", l.Eps),
		fractions{"attention_dropout": l.Dropout}.check(),
	); err != nil {
		return err
	}
	if l.rotary, err = l.operator(l.Heads+*l.Groups, l.Size, l.Places); err != nil {
		return err
	}
	return l.setWindows()
}

// setWindows sets each layer's sliding window. In Mistral every layer has one, and in Qwen only the later layers
// do.
func (l *llama) setWindows() error {
	l.windows = make([]int, l.Layers)
	if l.kind == "Llama" && l.Window != nil && *l.Window > 0 && *l.Window < l.Places {
		// transformers ignores it in a forward pass, but its cache applies it when generating.
		return fmt.Errorf("sliding_window is %d, which a Llama does not support: remove it, or set model_type to mistral", *l.Window)
	}
	if l.kind == "Llama" || l.Window == nil || l.kind != "Mistral" && !l.Slides {
		l.Window = new(0)
	} else if err := within(maxTokens, sizes{"sliding_window": *l.Window}); err != nil {
		return err
	}
	if l.LayerTypes != nil && len(l.LayerTypes) != l.Layers {
		return fmt.Errorf("layer_types has %d entries: want one for each of the %d layers", len(l.LayerTypes), l.Layers)
	}
	for i := range l.windows {
		if l.kind == "Mistral" || l.LayerTypes == nil && i >= l.FullLayers {
			l.windows[i] = *l.Window
		}
	}
	for i, kind := range l.LayerTypes {
		switch {
		case kind == "sliding_attention" && *l.Window > 0:
			l.windows[i] = *l.Window
		case kind != "full_attention" || l.windows[i] > 0:
			return fmt.Errorf("layer_types has %q, which is not supported in a %s whose window is %d: use another model", kind, l.kind, *l.Window)
		}
	}
	return nil
}

func (l *llama) describe(d *Description, t Task, traits Traits) (string, error) {
	c := decoder{names: names{body: "model", parts: []string{"embed_tokens", "layers", "norm"}}, layer: l.body}
	if l.Tied {
		c.table = "model.embed_tokens.weight"
	}
	c.describe(d, t, traits)
	return l.kind + "ForSequenceClassification", nil
}

func (l *llama) body(b *nn.Builder, ids nn.Value) nn.Value {
	norm, places := nn.RMSNorm{Eps: l.Eps}, b.Places(ids.Shape[1])
	gated := nn.SwiGLU{Hidden: l.Hidden, Bias: l.GateBias && l.kind == "Llama", Gate: activations[l.Activation]}
	x := b.Apply("embed_tokens", l.paddedTable(l.Width), ids)
	x = stack(b, "layers", l.Layers, x, func(b *nn.Builder, i int, x nn.Value) nn.Value {
		x = add(b, l.attend(b, b.Apply("input_layernorm", norm, x), places, l.windows[i]), x)
		return add(b, b.Apply("mlp", gated, b.Apply("post_attention_layernorm", norm, x)), x)
	})
	return b.Apply("norm", norm, x)
}

func (l *llama) attend(b *nn.Builder, x, places nn.Value, window int) nn.Value {
	bias := l.Bias && (l.kind == "Llama" || l.kind == "Qwen3")
	project := func(name string, heads int) nn.Value {
		y := b.Apply("self_attn."+name+"_proj", headed(heads*l.Size, *l.Groups, bias || l.kind == "Qwen2"), x)
		if l.kind != "Qwen3" || name == "v" {
			return y
		}
		y = b.Apply("self_attn."+name+"_norm", nn.RMSNorm{Eps: l.Eps}, reshape(b, y, 0, 0, heads, l.Size))
		return reshape(b, y, 0, 0, -1)
	}
	qkv := b.Op(op.Concat{Axis: 2}, project("q", l.Heads), project("k", *l.Groups), project("v", *l.Groups))
	attention := op.Attention{Heads: l.Heads, Causal: true, Groups: *l.Groups, Window: window, Dropout: dropout(b, l.Dropout)}
	return b.Apply("self_attn.o_proj", dense(l.Width, bias), b.Op(attention, b.Op(l.rotary, qkv, places)))
}

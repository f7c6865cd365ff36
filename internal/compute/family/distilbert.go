package family

import (
	"cmp"

	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

// distilbert is the encoder of Sanh et al. 2019. It is BERT without token types, and with different tensor names.
type distilbert struct {
	tokens
	aliases
	Places        int        `json:"max_position_embeddings"`
	Width         int        `json:"dim"`
	Hidden        int        `json:"hidden_dim"`
	Layers        int        `json:"n_layers"`
	Heads         int        `json:"n_heads"`
	Activation    activation `json:"activation"`
	Dropout       float32    `json:"dropout"`
	DropAttention float32    `json:"attention_dropout"`
	DropHead      float32    `json:"seq_classif_dropout"`
	Sinusoidal    bool       `json:"sinusoidal_pos_embds"`
}

func newDistilBERT() network {
	return &distilbert{
		tokens: tokens{Vocabulary: 30522, Pad: new(0), Tied: true},
		Places: 512, Width: 768, Hidden: 3072, Layers: 6, Heads: 12, Activation: "gelu", Dropout: 0.1, DropAttention: 0.1, DropHead: 0.2,
	}
}

func (m *distilbert) traits(t *Traits) error {
	m.Width, m.Layers, m.Heads = cmp.Or(m.AliasWidth, m.Width), cmp.Or(m.AliasLayers, m.Layers), cmp.Or(m.AliasHeads, m.Heads)
	return cmp.Or(
		m.text(t, "max_position_embeddings", m.Places),
		within(maxLayers, sizes{"n_layers": m.Layers}),
		within(maxUnits, sizes{"dim": m.Width, "hidden_dim": m.Hidden}),
		divides("n_heads", m.Heads, "dim", m.Width),
		m.Activation.check("activation"),
		fractions{"dropout": m.Dropout, "attention_dropout": m.DropAttention, "seq_classif_dropout": m.DropHead}.check(),
		only("sinusoidal_pos_embds", m.Sinusoidal, false),
	)
}

func (m *distilbert) describe(d *Description, t Task, _ Traits) (string, error) {
	n := names{body: "distilbert", parts: []string{"embeddings", "transformer"}}
	switch {
	case len(t.Classes) > 0:
		d.Head = []string{"pre_classifier", "classifier"}
		n.unused = []string{"vocab_transform", "vocab_layer_norm", "vocab_projector", "qa_outputs"}
	case m.Tied:
		n.unused = []string{"vocab_projector.weight"}
	default:
		return "", errUntied
	}
	e := encoder{
		Width: m.Width, Hidden: m.Hidden, Layers: m.Layers, Heads: m.Heads,
		Activation: m.Activation, Eps: 1e-12, Dropout: m.Dropout, DropAttention: m.DropAttention,
	}
	d.Name = n.of
	d.Layer = nn.Func(func(b *nn.Builder, ids nn.Value) nn.Value {
		x := m.body(b, e, ids, *t.Padding)
		if len(t.Classes) == 0 {
			x = e.norm(b, "vocab_layer_norm", e.expand(b, "vocab_transform", m.Width, x))
			return b.Apply("vocab_projector", nn.Linear{Out: m.Vocabulary, Tied: "distilbert.embeddings.word_embeddings.weight"}, x)
		}
		x = b.Op(op.ReLU{}, b.Apply("pre_classifier", dense(m.Width, true), first(b, x)))
		return b.Apply("classifier", dense(len(t.Classes), true), drop(b, "dropout", m.DropHead, x))
	})
	return "DistilBertForSequenceClassification", nil
}

func (m *distilbert) body(b *nn.Builder, e encoder, ids nn.Value, padding Padding) nn.Value {
	text := padding.mask(b, ids)
	x := b.Apply("distilbert.embeddings", nn.Func(func(b *nn.Builder, ids nn.Value) nn.Value {
		x := b.Apply("word_embeddings", m.paddedTable(m.Width), ids)
		x = add(b, x, b.Apply("position_embeddings", table(m.Places, m.Width), b.Places(ids.Shape[1])))
		return drop(b, "dropout", m.Dropout, e.norm(b, "LayerNorm", x))
	}), ids)
	return stack(b, "distilbert.transformer.layer", m.Layers, x, func(b *nn.Builder, _ int, x nn.Value) nn.Value {
		y := e.attend(b, [3]string{"attention.q_lin", "attention.k_lin", "attention.v_lin"}, true, x, text)
		x = e.norm(b, "sa_layer_norm", add(b, b.Apply("attention.out_lin", dense(m.Width, true), y), x))
		return e.norm(b, "output_layer_norm", add(b, e.feed(b, "ffn.lin1", "ffn.lin2", x), x))
	})
}

package family

import (
	"cmp"

	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

// bert is the encoder of Devlin et al. 2019. Its only input is the token IDs. The attention mask and the token
// types are derived from them.
type bert struct {
	tokens
	encoder
	Places    int      `json:"max_position_embeddings"`
	Types     int      `json:"type_vocab_size"`
	DropHead  *float32 `json:"classifier_dropout"`
	PlaceKind string   `json:"position_embedding_type"`
	Decoder   bool     `json:"is_decoder"`
	Cross     bool     `json:"add_cross_attention"`
}

func newBERT() network {
	return &bert{
		tokens: tokens{Vocabulary: 30522, Pad: new(0), Tied: true}, encoder: baseEncoder(0.1),
		Places: 512, Types: 2, PlaceKind: "absolute",
	}
}

func (m *bert) traits(t *Traits) error {
	m.DropHead = cmp.Or(m.DropHead, &m.Dropout)
	return cmp.Or(
		m.text(t, "max_position_embeddings", m.Places),
		m.check(),
		within(maxUnits, sizes{"type_vocab_size": m.Types}),
		fractions{"classifier_dropout": *m.DropHead}.check(),
		only("position_embedding_type", m.PlaceKind, "absolute"),
		only("is_decoder", m.Decoder, false),
		only("add_cross_attention", m.Cross, false),
	)
}

func (m *bert) describe(d *Description, t Task, _ Traits) (string, error) {
	n := names{body: "bert", parts: []string{"embeddings", "encoder", "pooler"}}
	switch {
	case len(t.Classes) > 0:
		// A model that was trained only on masked language modeling has no pooler.
		d.Head, n.unused = []string{"bert.pooler.dense", "classifier"}, []string{"cls", "qa_outputs"}
	case m.Tied:
		n.unused = []string{"bert.pooler", "cls.seq_relationship", "cls.predictions.decoder"}
	default:
		return "", errUntied
	}
	d.Name = n.of
	d.Layer = nn.Func(func(b *nn.Builder, ids nn.Value) nn.Value {
		x := m.body(b, ids, *t.Padding, t.Separator)
		if len(t.Classes) == 0 {
			return b.Apply("cls.predictions", nn.Func(m.predictions), x)
		}
		x = b.Op(op.Tanh{}, b.Apply("bert.pooler.dense", dense(m.Width, true), first(b, x)))
		return b.Apply("classifier", dense(len(t.Classes), true), drop(b, "dropout", *m.DropHead, x))
	})
	return "BertForSequenceClassification", nil
}

func (m *bert) body(b *nn.Builder, ids nn.Value, padding Padding, separator int) nn.Value {
	text := padding.mask(b, ids)
	x := b.Apply("bert.embeddings", nn.Func(func(b *nn.Builder, ids nn.Value) nn.Value {
		x := b.Apply("word_embeddings", m.paddedTable(m.Width), ids)
		x = add(b, x, b.Apply("token_type_embeddings", table(m.Types, m.Width), m.tokenTypes(b, ids, text, separator)))
		x = add(b, x, b.Apply("position_embeddings", table(m.Places, m.Width), b.Places(ids.Shape[1])))
		return drop(b, "dropout", m.Dropout, m.norm(b, "LayerNorm", x))
	}), ids)
	return stack(b, "bert.encoder.layer", m.Layers, x, func(b *nn.Builder, _ int, x nn.Value) nn.Value {
		y := m.attend(b, [3]string{"attention.self.query", "attention.self.key", "attention.self.value"}, true, x, text)
		y = drop(b, "attention.output.dropout", m.Dropout, b.Apply("attention.output.dense", dense(m.Width, true), y))
		x = m.norm(b, "attention.output.LayerNorm", add(b, y, x))
		return m.norm(b, "output.LayerNorm", add(b, m.feed(b, "intermediate.dense", "output.dense", x), x))
	})
}

// tokenTypes derives BERT's token type IDs from the token IDs: 1 for the text that follows the first separator, and
// 0 elsewhere. text is the attention mask.
func (m *bert) tokenTypes(b *nn.Builder, ids, text nn.Value, separator int) nn.Value {
	if separator == 0 || m.Types == 1 {
		return compare(b, ids, "<", 0)
	}
	before := b.Op(op.SumBefore{}, compare(b, ids, "==", separator))
	return b.Op(op.Mul{}, compare(b, before, ">", 0), text)
}

// predictions applies BERT's masked language modeling head, which returns the token logits at each position.
func (m *bert) predictions(b *nn.Builder, x nn.Value) nn.Value {
	x = m.norm(b, "transform.LayerNorm", m.expand(b, "transform.dense", m.Width, x))
	x = b.Apply("decoder", nn.Linear{Out: m.Vocabulary, NoBias: true, Tied: "bert.embeddings.word_embeddings.weight"}, x)
	return add(b, x, b.Param("bias", nn.Zeros, m.Vocabulary))
}

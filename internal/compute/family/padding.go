package family

import (
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

// Padding describes a tokenizer's pad token. Opens is set if the tokenizer also puts that token at the start of
// every text, and Closes if it puts it at the end. That happens when the pad token is the end-of-text token.
type Padding struct {
	Token         int
	Opens, Closes bool
}

// mask returns 1 for text tokens and 0 for padding, like the attention_mask of transformers. Only pad tokens at the
// two ends of a sequence are padding. Within a text, the same token counts as text.
func (p Padding) mask(b *nn.Builder, ids nn.Value) nn.Value {
	other := compare(b, ids, "!=", p.Token)
	// reached returns a mask that is 1 at and after the first non-pad token. If reverse is set, the mask is 1 at
	// and before the last non-pad token.
	reached := func(reverse bool) nn.Value {
		return compare(b, add(b, other, b.Op(op.SumBefore{Reverse: reverse}, other)), ">", 0)
	}
	text := reached(true)
	if p.Closes { // the first pad token after the text belongs to it
		text = compare(b, b.Op(op.SumBefore{}, compare(b, text, "==", 0)), "==", 0)
	}
	if p.Opens {
		return text
	}
	return b.Op(op.Mul{}, text, reached(false))
}

// paddedTable returns the token embedding, with pad_token_id as PyTorch's padding_idx: a lookup of that token gives
// its row no gradient. A negative ID counts from the end of the vocabulary.
func (s tokens) paddedTable(width int) nn.Layer {
	lookup := table(s.Vocabulary, width)
	if s.Pad == nil {
		return lookup
	}
	row := *s.Pad
	if row < 0 {
		row += s.Vocabulary
	}
	return nn.Func(func(b *nn.Builder, ids nn.Value) nn.Value {
		x := lookup.Apply(b, ids)
		if b.Frozen("weight") {
			return x
		}
		if y, exported := b.Whole(op.Copy{}, x.Shape, x); exported { // the rest changes only the gradient
			return y
		}
		pad := b.Op(op.Broadcast{To: op.DimsOf(x.Shape...)}, reshape(b, compare(b, ids, "==", row), 0, 0, 1))
		detached := b.Op(op.ReLUGradient{}, pad, x) // x where pad is 1; the operator has no gradient itself
		return add(b, b.Op(op.Mul{}, x, compare(b, pad, "==", 0)), detached)
	})
}

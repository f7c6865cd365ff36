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

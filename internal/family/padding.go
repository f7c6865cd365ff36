package family

import (
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

// Padding describes the padding token. Opens and Closes are set if the tokenizer also puts that token at the start
// or end of a text, as happens when the pad token is the end-of-text token.
type Padding struct {
	Token         int
	Opens, Closes bool
}

// mask returns 1 for text tokens and 0 for padding, like the attention_mask of transformers. Only pad tokens at the
// two ends of a sequence are padding. Within a text, the same token counts as text.
func (p Padding) mask(b *nn.Builder, ids nn.Value) nn.Value {
	other := compare(b, ids, "!=", p.Token)
	// reached is 1 from the first non-pad token on or, in reverse, up to the last.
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

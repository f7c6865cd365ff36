package family

import (
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

// Padding is the token that fills a row, and whether the tokenizer also puts that token around a text, as it does
// where the pad token is the end-of-text token.
type Padding struct {
	Token         int
	Opens, Closes bool
}

// mask is 1 at the tokens of each row's text and 0 at its padding, like transformers' attention_mask. Only the
// pad tokens at the two ends of a row are padding: within a text, the same token is text.
func (p Padding) mask(b *nn.Builder, ids nn.Value) nn.Value {
	other := compare(b, ids, "!=", p.Token)
	// reached is 1 from the first other token on or, in reverse, up to the last.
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

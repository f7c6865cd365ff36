package family

import "github.com/gorun-ml/gorun/worker/nn"

// decoder is a causal language model, in which each position attends to the earlier ones. Padding is at the end of
// a sequence, so no token attends to it.
type decoder struct {
	names
	layer nn.Func // the body
	table string  // the weight that a tied head uses; "" if the head has its own
}

// describe sets d to the decoder's network: its transformer body followed by a head. The head predicts the next
// token at each position or, if t has classes, a class from the last token.
func (c decoder) describe(d *Description, t Task, traits Traits) {
	classes := len(t.Classes)
	if classes > 0 || c.table != "" {
		c.unused = append(c.unused, "lm_head")
	}
	if classes > 0 {
		d.Head = []string{"score"}
	}
	d.Name = c.of
	d.Layer = nn.Func(func(b *nn.Builder, ids nn.Value) nn.Value {
		x := b.Apply(c.body, c.layer, ids)
		if classes > 0 {
			return b.Apply("score", dense(classes, false), last(b, x, ids, t.Padding.Token))
		}
		head := dense(traits.Vocabulary, false)
		head.Tied = c.table
		return b.Apply("lm_head", head, x)
	})
}

package nn

// GPT is a decoder-only transformer language model like GPT-2 (Radford et al. 2019). It takes token IDs and returns
// the next-token logits for every position.
type GPT struct {
	Vocabulary int
	Width      int
	Heads      int
	Blocks     int
	Dropout    float32
}

// Apply applies the model to token IDs of shape batch × sequence.
func (l GPT) Apply(b *Builder, x Value) Value {
	blocks := make(Sequential, l.Blocks)
	for i := range blocks {
		blocks[i] = TransformerBlock{Heads: l.Heads, Causal: true, Dropout: l.Dropout, Depth: l.Blocks}
	}
	return Sequential{
		Name("token", Embedding{Vocabulary: l.Vocabulary, Width: l.Width, Init: Normal(0.02)}),
		Name("position", Position{}),
		Name("blocks", blocks),
		Name("norm", LayerNorm{}),
		Name("head", Linear{Out: l.Vocabulary, Init: Normal(0.02)}),
	}.Apply(b, x)
}

package nn

// Recompute applies activation checkpointing to Layer, which trades compute for memory. Training keeps only the
// layer's input and output, and the backward pass recomputes the activations in between. Parameter names do not
// change, and results are bitwise identical.
type Recompute struct{ Layer Layer }

// Apply applies the layer. A Backend supports checkpointing by implementing Recomputed(describe func()).
func (l Recompute) Apply(b *Builder, x Value) (y Value) {
	if l.Layer == nil {
		return b.Fail("Recompute has no Layer")
	}
	to, ok := b.to.(interface{ Recomputed(describe func()) })
	if !ok {
		return l.Layer.Apply(b, x)
	}
	to.Recomputed(func() { y = l.Layer.Apply(b, x) })
	return y
}

// unwrap returns the name of the wrapped layer, for Sequential. If the layer is a single operator that Sequential
// may fuse with a neighbor, unwrap also removes the Recompute wrapper.
func (l Recompute) unwrap(name string) (string, Layer) {
	name, inner := unwrap(l.Layer, name)
	if _, fuses := inner.(reluFuser); fuses || inner == Layer(ReLU{}) {
		return name, inner
	}
	return name, Recompute{inner}
}

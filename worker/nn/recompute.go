package nn

// Recompute trades time for memory. Training keeps only what goes into Layer and what comes out, and the
// backward pass computes the rest again. No name of a parameter and no bit of a result changes.
type Recompute struct{ Layer Layer }

// Apply applies the layer. A Backend that trains learns of it by a method Recomputed(describe func()).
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

// unwrap shows a Sequential the layer's name, and a single operator that it may fuse with a neighbour.
func (l Recompute) unwrap(name string) (string, Layer) {
	name, inner := unwrap(l.Layer, name)
	if _, fuses := inner.(fusing); fuses || inner == Layer(ReLU{}) {
		return name, inner
	}
	return name, Recompute{inner}
}

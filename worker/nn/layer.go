package nn

import "strconv"

// A Layer is a building block of a network, like a torch.nn.Module.
type Layer interface {
	// Apply declares the layer's computation on x and returns the result. The first dimension of x is the batch.
	// Apply needs no error handling, because the first error aborts the build.
	Apply(b *Builder, x Value) Value
}

// Func adapts an ordinary function to the Layer interface, which is convenient for one-off layers.
type Func func(b *Builder, x Value) Value

// Apply calls f.
func (f Func) Apply(b *Builder, x Value) Value { return f(b, x) }

// Sequential applies layers in order. Each layer is named by its index, unless it is wrapped in Name. A ReLU is
// fused into the preceding layer if that layer supports it.
type Sequential []Layer

// Apply applies the layers in order.
func (s Sequential) Apply(b *Builder, x Value) Value {
	for i := 0; i < len(s); i++ {
		name, layer := unwrap(s[i], strconv.Itoa(i))
		if f, ok := layer.(reluFuser); ok && i+1 < len(s) {
			if _, next := unwrap(s[i+1], ""); next == Layer(ReLU{}) {
				layer = f.withReLU()
				i++
			}
		}
		x = b.Apply(name, layer, x)
	}
	return x
}

// A reluFuser is a layer that can apply a ReLU without a second pass over its output.
type reluFuser interface {
	withReLU() Layer
	endsInReLU() bool
}

// Name gives a layer a name, which becomes the prefix of its parameters' names. For example, Name("conv1",
// Conv2D{…}) has the parameters conv1.weight and conv1.bias.
func Name(name string, l Layer) Layer { return named{name, l} }

type named struct {
	name  string
	layer Layer
}

// Apply applies the wrapped layer, with the name as the prefix of its parameters' names.
func (n named) Apply(b *Builder, x Value) Value { return b.Apply(n.name, n.layer, x) }

func unwrap(l Layer, name string) (string, Layer) {
	if r, ok := l.(Recompute); ok {
		return r.unwrap(name)
	}
	if n, ok := l.(named); ok {
		return n.name, n.layer
	}
	return name, l
}

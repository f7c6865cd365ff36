package nn

import "strconv"

// Layer is a part of a network.
type Layer interface {
	// Apply says what the layer makes of x, whose first dimension is the rows of a batch. It
	// handles no errors: the first ends the description.
	Apply(b *Builder, x Value) Value
}

// Func makes a layer of a function, for what is used in one place.
type Func func(b *Builder, x Value) Value

// Apply calls f.
func (f Func) Apply(b *Builder, x Value) Value { return f(b, x) }

// Sequential is layers one after the other. Each is named by its place, unless it has a Name.
// An activation that the layer before it can do in the same pass is left to that.
type Sequential []Layer

// Apply applies the layers in order.
func (s Sequential) Apply(b *Builder, x Value) Value {
	for i := 0; i < len(s); i++ {
		name, layer := unwrap(s[i], strconv.Itoa(i))
		if f, ok := layer.(fusing); ok && i+1 < len(s) {
			if _, next := unwrap(s[i+1], ""); next == Layer(ReLU{}) {
				layer = f.withReLU()
				i++
			}
		}
		x = b.Apply(name, layer, x)
	}
	return x
}

// fusing is a layer that can end in a ReLU without another pass over its result.
type fusing interface {
	withReLU() Layer
	endsInReLU() bool
}

// Name gives a layer a name of its own, from which those of its parameters follow:
// Name("conv1", Conv2D{…}) has conv1.weight and conv1.bias.
func Name(name string, l Layer) Layer { return named{name, l} }

type named struct {
	name  string
	layer Layer
}

// Apply applies the layer under its name.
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

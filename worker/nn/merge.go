package nn

import (
	"fmt"

	"github.com/gorun-ml/gorun/worker/op"
)

// A Weight is a parameter or a state (buffer) of a network.
type Weight struct {
	Name  string
	Shape Shape
	Kind  Kind // Constant for a frozen tensor of the Base
	// Read copies the values into to.
	Read func(to []float32)
}

// Weights returns the network's parameters and states, and the layers that have adapters. It allocates no memory
// for the values: Weight.Read produces the initial values on demand.
func (n Net) Weights() ([]Weight, []Adapted, error) {
	l := new(weightLister)
	if n.Base != nil {
		l.based = n.Base.Weights.Shapes()
	}
	built, err := n.Build(l, 1)
	return l.weights, built.Adapted, err
}

// Merged returns the network without its Base and Adapters, together with the weights that make it equivalent to n
// after training. These are the frozen weights and the trained weights, with each LoRA adapter merged into the
// weight of its layer.
func (n Net) Merged(trained map[string][]float32) (Net, []Weight, error) {
	all, adapted, err := n.Weights()
	if err != nil {
		return Net{}, nil, err
	}
	adapters := make(map[string]Adapted)
	for _, a := range adapted {
		adapters[a.Layer+".weight"] = a
	}
	byName := make(map[string]Weight)
	for i, w := range all {
		switch x := trained[w.Name]; {
		case len(x) == w.Shape.Size():
			all[i].Read = func(to []float32) { copy(to, x) }
		case x != nil || n.Base == nil || !w.Shape.Equal(n.Base.Weights.Shapes()[w.Name]):
			return Net{}, nil, fmt.Errorf("the trained weights have no tensor %s of shape %s: are they from a different model?",
				w.Name, w.Shape.By())
		}
		byName[w.Name] = all[i]
	}
	var merged []Weight
	for _, w := range all {
		if a, ok := adapters[w.Name]; ok {
			read := w.Read
			w.Read = func(to []float32) {
				read(to)
				a.Merge(to, byName[a.Layer+AdapterA].Numbers(), byName[a.Layer+AdapterB].Numbers())
			}
		}
		if !isAdapter(w.Name) {
			merged = append(merged, w)
		}
	}
	n.Base, n.Adapters = nil, nil
	return n, merged, nil
}

// Numbers returns a copy of the weight's values.
func (w Weight) Numbers() []float32 {
	x := make([]float32, w.Shape.Size())
	w.Read(x)
	return x
}

// weightLister is the Backend of Net.Weights. It lists a network's parameters, states and frozen pretrained
// tensors, and ignores its operators.
type weightLister struct {
	based   map[string]Shape
	weights []Weight
}

func (l *weightLister) Tensor(k Kind, name string, s Shape, initial func([]float32)) (any, error) {
	if _, based := l.based[name]; k == Param || k == State || k == Constant && based {
		l.weights = append(l.weights, Weight{name, s, k, initial})
	}
	return nil, nil
}

func (l *weightLister) Op(op.Op, Shape, []Value) (any, error) { return nil, nil }

func (l *weightLister) Learn(Value, []Value, Update) error { return nil }

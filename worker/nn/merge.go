package nn

import (
	"fmt"

	"github.com/gorun-ml/gorun/worker/op"
)

// Weight is a parameter or a state of a network.
type Weight struct {
	Name  string
	Shape Shape
	Kind  Kind // Constant where it is frozen
	// Read copies its numbers.
	Read func(to []float32)
}

// Weights lists the network's parameters and states with their initial values, and its adapters. It
// takes no memory for their numbers.
func (n Net) Weights() ([]Weight, []Adapted, error) {
	l := new(listing)
	if n.Base != nil {
		l.based = n.Base.Weights.Shapes()
	}
	built, err := n.Build(l, 1)
	return l.weights, built.Adapted, err
}

// Merged is the network without its Base and Adapters, and the weights with which that computes what n
// does after training: the frozen ones, the trained ones, and the adapters added to their layers'.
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
			return Net{}, nil, fmt.Errorf("the network has %s of %s, and no such tensor was trained: is it another model's?", w.Name, w.Shape.By())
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

// Numbers are a copy of the weight's.
func (w Weight) Numbers() []float32 {
	x := make([]float32, w.Shape.Size())
	w.Read(x)
	return x
}

// listing is a Backend that only notes the weights.
type listing struct {
	based   map[string]Shape
	weights []Weight
}

func (l *listing) Tensor(k Kind, name string, s Shape, initial func([]float32)) (any, error) {
	if _, based := l.based[name]; k == Param || k == State || k == Constant && based {
		l.weights = append(l.weights, Weight{name, s, k, initial})
	}
	return nil, nil
}

func (l *listing) Op(op.Op, Shape, []Value) (any, error) { return nil, nil }

func (l *listing) Learn(Value, []Value, Update) error { return nil }

package nn

import (
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/worker/op"
)

// LSTM is a long short-term memory (Hochreiter and Schmidhuber 1997) over rows × places × width. Its result is
// rows × places × Hidden, and twice as wide if it is Bidirectional. Its state starts at zero in each row.
//
// The parameters are those of torch.nn.LSTM with batch_first: weight_ih_l0, weight_hh_l0, bias_ih_l0 and bias_hh_l0
// for the first layer, with the suffix _reverse for the second direction. Weights are out × in, and the gates are
// in the order input, forget, cell, output.
type LSTM struct {
	Hidden        int     // units of the state
	Layers        int     // stacked layers; 0 means 1
	Bidirectional bool    // each layer also reads from the end, and concatenates both results
	Last          bool    // the result is only the last layer's final state in each direction: rows × Hidden
	NoBias        bool    // leaves the biases out
	Dropout       float32 // between stacked layers
	Init          Init    // of all parameters; uniform in ±1/√Hidden if nil, as in torch

	// Masked skips padding: the places at which the network's input is Pad, in all of its features if it has
	// several. The state passes them unchanged, and the result is 0 there.
	Masked bool
	Pad    float32
}

// Apply runs the layers over x.
func (l LSTM) Apply(b *Builder, x Value) Value { return recurrent{l, lstmCell}.apply(b, x, nil) }

// ApplyMasked is Apply with a mask of the caller's: rows × places, and 0 at padding.
func (l LSTM) ApplyMasked(b *Builder, x, mask Value) Value {
	return recurrent{l, lstmCell}.apply(b, x, &mask)
}

// GRU is a gated recurrent unit (Cho et al. 2014), with the fields, shapes and parameter names of LSTM. It computes
// what torch.nn.GRU does: the gates are in the order reset, update, new, and the reset gate applies after the product.
type GRU LSTM

// Apply runs the layers over x.
func (l GRU) Apply(b *Builder, x Value) Value { return recurrent{LSTM(l), gruCell}.apply(b, x, nil) }

// ApplyMasked is Apply with a mask of the caller's: rows × places, and 0 at padding.
func (l GRU) ApplyMasked(b *Builder, x, mask Value) Value {
	return recurrent{LSTM(l), gruCell}.apply(b, x, &mask)
}

// cell is one time step of a recurrent layer.
type cell struct {
	name          string
	gates, states int
	// next returns the new states, the output first. It gets the gates' products with the input and with state[0].
	next func(b *Builder, input, hidden Value, state []Value) []Value
}

var lstmCell = cell{name: "LSTM", gates: 4, states: 2, next: func(b *Builder, input, hidden Value, state []Value) []Value {
	gates := columns(b, b.Op(op.Add{}, hidden, input), 4)
	in, forget, out := b.Op(op.Sigmoid{}, gates[0]), b.Op(op.Sigmoid{}, gates[1]), b.Op(op.Sigmoid{}, gates[3])
	c := b.Op(op.Add{}, b.Op(op.Mul{}, forget, state[1]), b.Op(op.Mul{}, in, b.Op(op.Tanh{}, gates[2])))
	return []Value{b.Op(op.Mul{}, out, b.Op(op.Tanh{}, c)), c}
}}

var gruCell = cell{name: "GRU", gates: 3, states: 1, next: func(b *Builder, input, hidden Value, state []Value) []Value {
	x, h := columns(b, input, 3), columns(b, hidden, 3)
	reset, update := b.Op(op.Sigmoid{}, b.Op(op.Add{}, x[0], h[0])), b.Op(op.Sigmoid{}, b.Op(op.Add{}, x[1], h[1]))
	n := b.Op(op.Tanh{}, b.Op(op.Add{}, x[2], b.Op(op.Mul{}, reset, h[2])))
	change := b.Op(op.Add{}, b.Op(op.Scale{By: -1}, n), state[0])
	return []Value{b.Op(op.Add{}, b.Op(op.Mul{}, update, change), n)}
}}

// recurrent unrolls a cell over the places. It uses only operators that have GPU kernels and an ONNX form, and no
// attribute depends on the number of rows.
type recurrent struct {
	LSTM
	cell cell
}

// blend has, for one place, 1 in the rows that take the new state and 1 in those that keep the old one: rows × Hidden.
type blend struct{ take, keep Value }

func (l recurrent) apply(b *Builder, x Value, mask *Value) Value {
	switch {
	case len(x.Shape) != 3:
		return b.Fail("%s wants rows × places × width, and gets %v: put an Embedding before it, or reshape", l.cell.name, x.Shape)
	case l.Hidden < 1 || l.Layers < 0:
		return b.Fail("%s has Hidden %d and Layers %d: want at least 1 unit, and 0 or more layers", l.cell.name, l.Hidden, l.Layers)
	case l.Dropout != 0 && l.Layers < 2:
		return b.Fail("%s applies Dropout between its layers, and has only one: put a Dropout layer after it", l.cell.name)
	case l.Pad != 0 && !l.Masked:
		return b.Fail("%s has Pad %v, which has no effect without Masked: set Masked", l.cell.name, l.Pad)
	}
	places, blends := x.Shape[1], l.blends(b, x, mask)
	var final []Value
	for layer := range max(l.Layers, 1) {
		if layer > 0 && l.Dropout != 0 {
			name := b.name(fmt.Sprint("dropout_l", layer-1))
			b.claim(name)
			x = b.Op(op.Dropout{P: l.Dropout, Layer: name}, x)
		}
		outputs := make([][]Value, places)
		final = []Value{l.scan(b, x, fmt.Sprint("_l", layer), false, blends, outputs)}
		if l.Bidirectional {
			final = append(final, l.scan(b, x, fmt.Sprint("_l", layer, "_reverse"), true, blends, outputs))
		}
		x = b.Op(op.Reshape{To: op.DimsOf(0, places, -1)}, b.Op(op.Concat{Axis: 1}, slices.Concat(outputs...)...))
	}
	if l.Last {
		return b.Op(op.Concat{Axis: 1}, final...)
	}
	return x
}

// scan runs one layer in one direction. It appends each place's output to outputs, and returns the final state.
func (l recurrent) scan(b *Builder, x Value, suffix string, reverse bool, blends []blend, outputs [][]Value) Value {
	initial, gates := l.Init.or(uniform(1/math.Sqrt(float64(l.Hidden)))), l.cell.gates*l.Hidden
	ofInput := []Value{x, b.Param("weight_ih"+suffix, initial, gates, x.Shape[2])}
	ofHidden := []Value{{}, b.Param("weight_hh"+suffix, initial, gates, l.Hidden)}
	if !l.NoBias {
		ofInput = append(ofInput, b.Param("bias_ih"+suffix, initial, gates))
		ofHidden = append(ofHidden, b.Param("bias_hh"+suffix, initial, gates))
	}
	product := op.Linear{Bias: !l.NoBias, TransB: true}
	inputs := columns(b, b.Op(op.Reshape{To: op.DimsOf(0, -1)}, b.Op(product, ofInput...)), len(outputs))
	zeros := b.Op(op.Scale{}, b.Op(op.Slice{Axis: 1, End: l.Hidden, Step: 1}, inputs[0]))
	state := slices.Repeat([]Value{zeros}, l.cell.states)
	for t := range inputs {
		if reverse {
			t = len(inputs) - 1 - t
		}
		ofHidden[0] = state[0]
		next := l.cell.next(b, inputs[t], b.Op(product, ofHidden...), state)
		output := next[0]
		for i := 0; blends != nil && i < len(next); i++ {
			taken := b.Op(op.Mul{}, next[i], blends[t].take)
			next[i] = b.Op(op.Add{}, b.Op(op.Mul{}, state[i], blends[t].keep), taken)
			if i == 0 {
				output = taken
			}
		}
		state, outputs[t] = next, append(outputs[t], output)
	}
	return state[0]
}

// blends returns a blend for each place of x, or nil if nothing is masked.
func (l recurrent) blends(b *Builder, x Value, mask *Value) (blends []blend) {
	if mask == nil && !l.Masked {
		return nil
	}
	number := func(name string, value float32) Value {
		return b.Constant(name, func(to []float32) { to[0] = value }, 1)
	}
	if mask == nil {
		if s := b.sample.Shape; len(s) < 2 || s[1] != x.Shape[1] {
			b.Fail("%s is Masked and gets %d places, but the network's input is %v: pass a mask to ApplyMasked",
				l.cell.name, x.Shape[1], s)
		}
		differs := b.Op(op.Pairwise{F: "!="}, b.sample, number("pad", l.Pad))
		mask = new(b.Op(op.Sum{Axes: op.DimsOf(2)}, b.Op(op.Reshape{To: op.DimsOf(0, x.Shape[1], -1)}, differs)))
	}
	if !mask.Shape.Equal(x.Shape[:2]) {
		b.Fail("%s has a mask of shape %v: want rows × places, which is %v", l.cell.name, mask.Shape, x.Shape[:2])
	}
	zero, ones := number("zero", 0), b.Constant("ones", func(to []float32) { Ones(nil, nil, to) }, 1, l.Hidden)
	for _, column := range columns(b, *mask, x.Shape[1]) {
		wide := b.Op(op.Linear{}, column, ones)
		blends = append(blends, blend{b.Op(op.Pairwise{F: "!="}, wide, zero), b.Op(op.Pairwise{F: "=="}, wide, zero)})
	}
	return blends
}

// columns cuts a matrix into n equal blocks of columns. The gradient of a slice is as large as the whole, so it
// halves recursively: the backward pass then costs n·log n, not n².
func columns(b *Builder, x Value, n int) []Value {
	if n == 1 {
		return []Value{x}
	}
	middle := x.Shape[1] / n * (n / 2)
	left := b.Op(op.Slice{Axis: 1, End: middle, Step: 1}, x)
	right := b.Op(op.Slice{Axis: 1, Start: middle, End: x.Shape[1], Step: 1}, x)
	return append(columns(b, left, n/2), columns(b, right, n-n/2)...)
}

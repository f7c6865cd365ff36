package nn

import (
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/worker/op"
)

// LSTM is a long short-term memory network (Hochreiter and Schmidhuber 1997). Its input has shape batch × sequence
// × width. Its output has shape batch × sequence × Hidden, or twice that width if it is Bidirectional. The initial
// state of each sequence is zero.
//
// The parameters are those of torch.nn.LSTM with batch_first: weight_ih_l0, weight_hh_l0, bias_ih_l0 and bias_hh_l0
// for the first layer, with the suffix _reverse for the second direction. Weights are out × in, and the gates are
// in the order input, forget, cell, output.
type LSTM struct {
	Hidden        int     // size of the hidden state
	Layers        int     // number of stacked layers; 0 means 1
	Bidirectional bool    // each layer also runs in reverse, and concatenates both outputs
	Last          bool    // returns only the last layer's final state: batch × Hidden per direction
	NoBias        bool    // omits the biases
	Dropout       float32 // dropout probability between stacked layers
	Init          Init    // initializer of all parameters; uniform in ±1/√Hidden if nil, as in PyTorch

	// Masked skips padding. A position is padding if all features of the network's input equal Pad there. At such a
	// position the state is carried over unchanged and the output is 0.
	Masked bool
	Pad    float32
}

// Apply runs the layers over x.
func (l LSTM) Apply(b *Builder, x Value) Value { return recurrent{l, lstmCell}.apply(b, x, nil) }

// ApplyMasked is like Apply with an explicit mask. The mask has shape batch × sequence and is 0 at padding.
func (l LSTM) ApplyMasked(b *Builder, x, mask Value) Value {
	return recurrent{l, lstmCell}.apply(b, x, &mask)
}

// GRU is a gated recurrent unit (Cho et al. 2014), with the fields, shapes and parameter names of LSTM. It computes
// what torch.nn.GRU does: the gates are in the order reset, update, new, and the reset gate applies after the product.
type GRU LSTM

// Apply runs the layers over x.
func (l GRU) Apply(b *Builder, x Value) Value { return recurrent{LSTM(l), gruCell}.apply(b, x, nil) }

// ApplyMasked is like Apply with an explicit mask. The mask has shape batch × sequence and is 0 at padding.
func (l GRU) ApplyMasked(b *Builder, x, mask Value) Value {
	return recurrent{LSTM(l), gruCell}.apply(b, x, &mask)
}

// cell defines the computation of one time step of a recurrent layer (LSTM or GRU).
type cell struct {
	name          string
	gates, states int
	// next computes one time step and returns the new states. The first state is the hidden state, which is also
	// the output. The arguments input and hidden are the step's input and the previous hidden state, each already
	// projected by its weights for all gates.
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

// recurrent implements the LSTM and GRU layers by unrolling a cell over the sequence. It uses only operators that
// have GPU kernels and can be exported to ONNX. No operator attribute depends on the batch size.
type recurrent struct {
	LSTM
	cell cell
}

// stepMask holds two batch × Hidden masks for one time step. The mask take is 1 in the rows that get the new state,
// and keep is 1 in the rows that keep the old state.
type stepMask struct{ take, keep Value }

func (l recurrent) apply(b *Builder, x Value, mask *Value) Value {
	switch {
	case len(x.Shape) != 3:
		return b.Fail("%s expects batch × sequence × width, got %v: put an Embedding before it, or reshape", l.cell.name, x.Shape)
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

// scan runs one recurrent layer over the sequence x in one direction. It appends each time step's output to
// outputs, and returns the final hidden state.
func (l recurrent) scan(b *Builder, x Value, suffix string, reverse bool, blends []stepMask, outputs [][]Value) Value {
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

// blends returns the padding masks for each time step of x, or nil if nothing is masked.
func (l recurrent) blends(b *Builder, x Value, mask *Value) (stepMasks []stepMask) {
	if mask == nil && !l.Masked {
		return nil
	}
	number := func(name string, value float32) Value {
		return b.Constant(name, func(to []float32) { to[0] = value }, 1)
	}
	if mask == nil {
		if s := b.sample.Shape; len(s) < 2 || s[1] != x.Shape[1] {
			b.Fail("%s is Masked and gets a sequence of length %d, but the network's input is %v: pass a mask to ApplyMasked",
				l.cell.name, x.Shape[1], s)
		}
		differs := b.Op(op.Pairwise{F: "!="}, b.sample, number("pad", l.Pad))
		mask = new(b.Op(op.Sum{Axes: op.DimsOf(2)}, b.Op(op.Reshape{To: op.DimsOf(0, x.Shape[1], -1)}, differs)))
	}
	if !mask.Shape.Equal(x.Shape[:2]) {
		b.Fail("%s has a mask of shape %v: want batch × sequence, which is %v", l.cell.name, mask.Shape, x.Shape[:2])
	}
	zero, ones := number("zero", 0), b.Constant("ones", func(to []float32) { Ones(nil, nil, to) }, 1, l.Hidden)
	for _, column := range columns(b, *mask, x.Shape[1]) {
		wide := b.Op(op.Linear{}, column, ones)
		stepMasks = append(stepMasks, stepMask{b.Op(op.Pairwise{F: "!="}, wide, zero), b.Op(op.Pairwise{F: "=="}, wide, zero)})
	}
	return stepMasks
}

// columns splits a matrix into n equal blocks of columns. The gradient of a slice is as large as the sliced matrix,
// so columns splits in halves recursively. The backward pass then costs n·log n instead of n².
func columns(b *Builder, x Value, n int) []Value {
	if n == 1 {
		return []Value{x}
	}
	middle := x.Shape[1] / n * (n / 2)
	left := b.Op(op.Slice{Axis: 1, End: middle, Step: 1}, x)
	right := b.Op(op.Slice{Axis: 1, Start: middle, End: x.Shape[1], Step: 1}, x)
	return append(columns(b, left, n/2), columns(b, right, n-n/2)...)
}

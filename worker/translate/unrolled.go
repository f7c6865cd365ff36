package translate

import (
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// An unroller unrolls a recurrent layer over time, using only differentiable operators. After the first error its
// methods do nothing.
type unroller struct {
	g *graph
	sequences
	err error
}

func (u *unroller) do(f func() (Value, error)) (v Value) {
	if u.err == nil {
		v, u.err = f()
	}
	return v
}

func (u *unroller) join(f string, a, b Value) Value {
	return u.do(func() (Value, error) { return combinations[f](u.g, a, b) })
}

// part slices count elements of v along axis, from start, and reshapes the result.
func (u *unroller) part(v Value, axis, start, count int, shape ...int) Value {
	v = u.do(func() (Value, error) { return u.g.slice(v, span{axis: axis, start: start, step: 1, count: count}) })
	return u.do(func() (Value, error) { return u.g.reshape(v, shape) })
}

// gate returns gate k of the gates that are concatenated in each row of v.
func (u *unroller) gate(v Value, k int) Value {
	return u.part(v, 1, k*u.hidden, u.hidden, u.rows, u.hidden)
}

func (u *unroller) linear(x, w, bias Value) Value {
	return u.do(func() (Value, error) { return u.g.apply(op.Linear{Bias: true}, x, w, bias) })
}

func (u *unroller) choose(by, a, b Value) Value {
	return u.do(func() (Value, error) { return u.g.choose(by, a, b) })
}

func single(x float32) Value { return constantOf(onnx.Float32, nil, x) }

// activate applies the k-th activation function of d, one direction of a recurrent layer, to the gate values v. It
// first clips v if the layer has a clip attribute.
func (u *unroller) activate(d direction, k int, v Value) Value {
	if d.clip > 0 {
		v = u.join("min", u.join("max", v, single(-d.clip)), single(d.clip))
	}
	return u.do(func() (Value, error) { return u.g.each(v, nil, d.curves[k], nil) })
}

// unroll translates a recurrent layer for training, by unrolling it over time into differentiable operators. It
// takes the same operands and gives the same result as the inference kernel sequences.run.
func (g *graph) unroll(n *onnx.Node, s sequences, cells []direction, in []Value) (Value, error) {
	u := &unroller{g: g, sequences: s}
	x, lengths, wide := in[0], in[4], s.gates*s.hidden
	lengths = u.do(func() (Value, error) { return g.reshape(lengths, op.Shape{s.rows, 1}) })
	lengths.Type = onnx.Int64
	var directions []Value
	for k, d := range cells {
		of := func(v Value, shape ...int) Value { return u.part(v, 0, k, 1, shape...) }
		bias, peepholes := of(in[3], 2, wide), of(in[7], 3, s.hidden)
		given := u.linear(x, of(in[1], s.in, wide), u.part(bias, 0, 0, 1, wide))
		c := unrolledCell{unroller: u, d: d, weights: of(in[2], s.hidden, wide), bias: u.part(bias, 0, 1, 1, wide)}
		if has(n, 7) {
			c.peepholes = &peepholes
		}
		state, memory := of(in[5], s.rows, s.hidden), of(in[6], s.rows, s.hidden)
		all := make([]Value, s.steps, s.steps+2)
		for t := range s.steps {
			if s.backward[k] {
				t = s.steps - 1 - t
			}
			next, kept := c.step(u.part(given, 0, t, 1, s.rows, wide), state, memory)
			all[t] = next
			if has(n, 4) {
				within := u.do(func() (Value, error) {
					return g.pair("<", constantOf(onnx.Int64, nil, int64(t)), lengths, pairs{Whole: with(less[int64])}, onnx.Bool)
				})
				all[t], next, kept = u.choose(within, next, single(0)), u.choose(within, next, state), u.choose(within, kept, memory)
			}
			state, memory = next, kept
		}
		directions = append(directions, u.do(func() (Value, error) { return g.stack(append(all, state, memory), 0) }))
	}
	v := u.do(func() (Value, error) { return g.stack(directions, 1) })
	return v, u.err
}

// unrolledCell builds the time steps of one direction of an unrolled recurrent layer. It holds that direction's
// recurrent weights.
type unrolledCell struct {
	*unroller
	d             direction
	weights, bias Value
	peepholes     *Value
}

// step returns the hidden state and the cell state after one time step. Its arguments are the input's contribution
// to the gates, and the previous hidden and cell states.
func (c unrolledCell) step(given, state, memory Value) (Value, Value) {
	own := c.linear(state, c.weights, c.bias)
	gates, h := c.join("+", given, own), c.hidden
	switch c.gates {
	case 1:
		return c.activate(c.d, 0, gates), memory
	case 3:
		update, reset := c.activate(c.d, 0, c.gate(gates, 0)), c.activate(c.d, 0, c.gate(gates, 1))
		if c.d.linearBefore {
			own = c.join("*", reset, c.gate(own, 2))
		} else {
			own = c.linear(c.join("*", reset, state), c.part(c.weights, 1, 2*h, h, h, h), c.part(c.bias, 0, 2*h, h, h))
		}
		fresh := c.activate(c.d, 1, c.join("+", c.gate(given, 2), own))
		return c.join("+", fresh, c.join("*", update, c.join("-", state, fresh))), memory
	}
	peep := func(k int) Value {
		v := c.gate(gates, k)
		if c.peepholes != nil {
			v = c.join("+", v, c.join("*", memory, c.part(*c.peepholes, 0, k, 1, h)))
		}
		return c.activate(c.d, 0, v)
	}
	input, forget := peep(0), Value{}
	if c.d.coupled {
		forget = c.join("-", single(1), input)
	} else {
		forget = peep(2)
	}
	memory = c.join("+", c.join("*", forget, memory), c.join("*", input, c.activate(c.d, 1, c.gate(gates, 3))))
	shown := c.do(func() (Value, error) { return c.g.each(memory, nil, c.d.curves[2], nil) })
	return c.join("*", peep(1), shown), memory
}

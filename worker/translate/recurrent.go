package translate

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/kernels/gemm"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// recurrent returns the translators of ONNX's RNN, GRU and LSTM operators.
func recurrent() family {
	return family{
		"RNN":  func(g *graph, n *onnx.Node) error { return g.recur(n, 1, newPlain) },
		"GRU":  func(g *graph, n *onnx.Node) error { return g.recur(n, 3, newGRU) },
		"LSTM": func(g *graph, n *onnx.Node) error { return g.recur(n, 4, newLSTM) },
	}
}

// A cell computes one time step of a recurrent layer in one direction. The slice gates holds the input's
// contribution, gates × hidden values per row. The cell updates state (the hidden state) and memory (the cell
// state) in place.
type cell func(w *gemm.Workspace, gates, state, memory []float32)

// direction holds the attributes and weights of one direction (forward or reverse) of a recurrent layer. The
// recurrent weights have shape hidden × gates·hidden.
type direction struct {
	hidden, gates int
	recurrent     []float32 // the recurrent weights, transposed from the ONNX layout
	bias          []float32 // the recurrent bias
	peepholes     []float32
	activations   []func(x float32) float32
	curves        []curve // the activations with their derivatives
	linearBefore  bool
	clip          float32
	coupled       bool
}

// sequences holds the dimensions and directions of an RNN, GRU or LSTM node.
type sequences struct {
	steps, rows, in, hidden, gates, directions int
	backward                                   []bool
}

func (g *graph) recur(n *onnx.Node, gates int, newCell func(d *direction) cell) error {
	in, err := g.operands(n, 3) // x, input weights, recurrent weights
	if err != nil {
		return err
	}
	x, w, r := in[0], in[1], in[2]
	if len(x.Shape) != 3 || len(w.Shape) != 3 || len(r.Shape) != 3 || x.Type != onnx.Float32 {
		return fmt.Errorf("operands of %v, %v and %v: want float32 and three axes each", x.Shape, w.Shape, r.Shape)
	}
	rowsFirst := integer(n, "layout", 0) != 0
	if rowsFirst {
		if x, err = g.transpose(x, 1, 0, 2); err != nil {
			return err
		}
	}
	s := sequences{steps: x.Shape[0], rows: x.Shape[1], in: x.Shape[2], hidden: r.Shape[2], gates: gates, directions: w.Shape[0]}
	switch way := text(n, "direction", "forward"); way {
	case "forward", "reverse":
		s.backward = []bool{way == "reverse"}
	case "bidirectional":
		s.backward = []bool{false, true}
	default:
		return fmt.Errorf("unknown direction %s", way)
	}
	if len(s.backward) != s.directions || !w.Shape.Equal(op.Shape{s.directions, gates * s.hidden, s.in}) ||
		!r.Shape.Equal(op.Shape{s.directions, gates * s.hidden, s.hidden}) {
		return fmt.Errorf("weights of shapes %v and %v do not match an input of shape %v", w.Shape, r.Shape, x.Shape)
	}
	optional, err := g.states(n, s, rowsFirst)
	if err != nil {
		return err
	}
	cells, err := s.settings(n)
	if err != nil {
		return err
	}
	if w, err = g.transpose(w, 0, 2, 1); err != nil {
		return err
	}
	if r, err = g.transpose(r, 0, 2, 1); err != nil {
		return err
	}
	// A single result holds the outputs of all steps, followed by the final hidden state and the final cell state.
	out := Value{Type: onnx.Float32, Shape: op.Shape{s.steps + 2, s.directions, s.rows, s.hidden}}
	ties := [][]int{{free, 2, free}, none(3), none(3), none(2), {2}, {free, 2, free}, {free, 2, free}, none(2)}
	run := func(c *op.Call) { s.run(c, cells, newCell) }
	var v Value
	in = append([]Value{x, w, r}, optional...)
	if g.training {
		v, err = g.unroll(n, s, cells, in)
	} else {
		v, err = g.compute(n.Op, out, ties, run, in...)
	}
	if err != nil {
		return err
	}
	all, err := g.slice(v, span{start: 0, step: 1, count: s.steps})
	if err != nil {
		return err
	}
	parts := []Value{all}
	for i := range 2 {
		last, err := g.slice(v, span{start: s.steps + i, step: 1, count: 1})
		if err == nil {
			last, err = g.reshape(last, last.Shape[1:])
		}
		if err == nil && rowsFirst {
			last, err = g.transpose(last, 1, 0, 2)
		}
		if err != nil {
			return err
		}
		parts = append(parts, last)
	}
	if rowsFirst {
		if parts[0], err = g.transpose(all, 2, 0, 1, 3); err != nil {
			return err
		}
	}
	for i, part := range parts {
		err = errors.Join(err, g.name(n, i, part))
	}
	return err
}

// states returns the optional operands of the recurrent node n, or their defaults: biases, sequence lengths,
// initial hidden and cell states, and peepholes.
func (g *graph) states(n *onnx.Node, s sequences, rowsFirst bool) ([]Value, error) {
	zeros := func(shape ...int) Value {
		return constantOf(onnx.Float32, shape, allocate[float32](shape...)...)
	}
	lengths := constantOf(onnx.Int64, op.Shape{s.rows}, slices.Repeat([]int64{int64(s.steps)}, s.rows)...)
	list := []Value{
		zeros(s.directions, 2*s.gates*s.hidden), lengths,
		zeros(s.directions, s.rows, s.hidden), zeros(s.directions, s.rows, s.hidden), zeros(s.directions, 3*s.hidden),
	}
	for i := range list {
		if !has(n, 3+i) {
			continue
		}
		v, err := g.in(n, 3+i)
		if err != nil {
			return nil, err
		}
		if i == 1 {
			v, err = g.as(v, Whole)
		} else if (i == 2 || i == 3) && rowsFirst {
			v, err = g.transpose(v, 1, 0, 2)
		}
		if err != nil {
			return nil, err
		}
		if !v.Shape.Equal(list[i].Shape) {
			return nil, fmt.Errorf("input %d has the shape %v, want %v", 3+i, v.Shape, list[i].Shape)
		}
		list[i] = v
	}
	return list, nil
}

// settings reads the activations and other attributes of the recurrent node n, for each of its directions.
func (s sequences) settings(n *onnx.Node) ([]direction, error) {
	defaults := map[string][]string{"RNN": {"Tanh"}, "GRU": {"Sigmoid", "Tanh"}, "LSTM": {"Sigmoid", "Tanh", "Tanh"}}[n.Op]
	names, ok := n.Attribute("activations").([]string)
	if !ok {
		names = slices.Repeat(defaults, s.directions)
	}
	if len(names) != len(defaults)*s.directions {
		return nil, fmt.Errorf("%d activations, want %d", len(names), len(defaults)*s.directions)
	}
	alphas, _ := n.Attribute("activation_alpha").([]float32)
	betas, _ := n.Attribute("activation_beta").([]float32)
	all := make([]direction, s.directions)
	for i := range all {
		all[i] = direction{
			hidden: s.hidden, gates: s.gates, linearBefore: integer(n, "linear_before_reset", 0) != 0,
			clip: float(n, "clip", 0), coupled: integer(n, "input_forget", 0) != 0,
		}
		for k := range defaults {
			at := i*len(defaults) + k
			f, err := activation(names[at], at, alphas, betas)
			if err != nil {
				return nil, err
			}
			all[i].activations = append(all[i].activations, func(x float32) float32 { return float32(f.of(float64(x))) })
			all[i].curves = append(all[i].curves, f)
		}
	}
	return all, nil
}

func activation(name string, at int, alphas, betas []float32) (curve, error) {
	or := func(list []float32, otherwise float64) float64 {
		if at < len(list) {
			return float64(list[at])
		}
		return otherwise
	}
	switch name {
	case "Tanh":
		return tanh, nil
	case "Sigmoid":
		return logistic, nil
	case "Relu":
		return rectified, nil
	case "Softsign":
		return softsign, nil
	case "Softplus":
		return softplus, nil
	case "LeakyRelu":
		return leaky(or(alphas, 0.01)), nil
	case "Elu":
		return elu(or(alphas, 1)), nil
	case "HardSigmoid":
		return hardSigmoid(or(alphas, 0.2), or(betas, 0.5)), nil
	case "Affine":
		alpha, beta := or(alphas, 1), or(betas, 0)
		return curve{func(x float64) float64 { return alpha*x + beta }, times(alpha).slope}, nil
	case "ScaledTanh":
		alpha, beta := or(alphas, 1), or(betas, 1)
		return curve{
			func(x float64) float64 { return alpha * math.Tanh(beta*x) }, func(x float64) float64 { return alpha * beta * tanh.slope(beta*x) },
		}, nil
	}
	return curve{}, fmt.Errorf("the activation %s is not supported", name)
}

// run is the inference kernel of a recurrent layer, which processes all sequences of a batch. For each direction,
// one matrix multiplication computes the input's contribution to all time steps.
func (s sequences) run(c *op.Call, cells []direction, newCell func(d *direction) cell) {
	x, w, r, bias := c.In[0].Data, c.In[1].Data, c.In[2].Data, c.In[3].Data
	lengths, states, memories, peepholes := numbers[int64](c.In[4].Data), c.In[5].Data, c.In[6].Data, c.In[7].Data
	wide, size := s.gates*s.hidden, s.rows*s.hidden
	given := allocate[float32](s.steps, s.rows, wide)
	state, memory := make([]float32, size), make([]float32, size)
	clear(c.Out.Data)
	for k, d := range cells {
		d.recurrent = r[k*s.hidden*wide:][:s.hidden*wide]
		d.bias = bias[(2*k+1)*wide:][:wide]
		d.peepholes = peepholes[k*3*s.hidden:][:3*s.hidden]
		gemm.Multiply(&c.Work.Product, gemm.Product{
			M: s.steps * s.rows, N: wide, K: s.in, Alpha: 1, A: x, LDA: s.in, B: w[k*s.in*wide:], LDB: wide, C: given, LDC: wide,
			Bias: bias[2*k*wide:][:wide],
		})
		copy(state, states[k*size:])
		copy(memory, memories[k*size:])
		compute := newCell(&d)
		was, kept := make([]float32, size), make([]float32, size)
		for i := range s.steps {
			t := i
			if s.backward[k] {
				t = s.steps - 1 - i
			}
			copy(was, state)
			copy(kept, memory)
			compute(&c.Work.Product, given[t*s.rows*wide:][:s.rows*wide], state, memory)
			out := c.Out.Data[(t*s.directions+k)*size:][:size]
			for row, length := range lengths {
				from, to := row*s.hidden, (row+1)*s.hidden
				if int64(t) >= length { // padding: keep the previous state
					copy(state[from:to], was[from:to])
					copy(memory[from:to], kept[from:to])
					continue
				}
				copy(out[from:to], state[from:to])
			}
		}
		copy(c.Out.Data[(s.steps*s.directions+k)*size:], state)
		copy(c.Out.Data[((s.steps+1)*s.directions+k)*size:], memory)
	}
}

// add adds the recurrent term, state · recurrent weights + recurrent bias, to each row of gates. It does so only
// for the gates with indices in [from, to).
func (d *direction) add(w *gemm.Workspace, gates, state []float32, from, to int) {
	rows, wide := len(state)/d.hidden, d.gates*d.hidden
	n := (to - from) * d.hidden
	gemm.Multiply(w, gemm.Product{
		M: rows, N: n, K: d.hidden, Alpha: 1, Beta: 1, A: state, LDA: d.hidden,
		B: d.recurrent[from*d.hidden:], LDB: wide, C: gates[from*d.hidden:], LDC: wide,
	})
	for row := range rows {
		for i, b := range d.bias[from*d.hidden : to*d.hidden] {
			gates[row*wide+from*d.hidden+i] += b
		}
	}
}

func (d *direction) clipped(x float32) float32 {
	if d.clip > 0 {
		return max(-d.clip, min(d.clip, x))
	}
	return x
}

func newPlain(d *direction) cell {
	return func(w *gemm.Workspace, gates, state, _ []float32) {
		d.add(w, gates, state, 0, 1)
		for i, x := range gates {
			state[i] = d.activations[0](d.clipped(x))
		}
	}
}

// newGRU returns a GRU cell. Its gates are in the order update, reset, hidden.
func newGRU(d *direction) cell {
	var reset, alone []float32
	return func(w *gemm.Workspace, gates, state, _ []float32) {
		h, f := d.hidden, d.activations
		d.add(w, gates, state, 0, 2)
		if reset == nil {
			reset, alone = make([]float32, len(state)), make([]float32, len(gates))
		}
		for i := range state {
			at := i/h*3*h + i%h
			reset[i] = f[0](d.clipped(gates[at+h]))
		}
		if d.linearBefore { // the reset gate applies after the matrix multiplication
			clear(alone)
			d.add(w, alone, state, 2, 3)
			for i, r := range reset {
				at := i/h*3*h + i%h + 2*h
				gates[at] += r * alone[at]
			}
		} else { // the reset gate applies to the state
			for i := range reset {
				reset[i] *= state[i]
			}
			d.add(w, gates, reset, 2, 3)
		}
		for i := range state {
			at := i/h*3*h + i%h
			z := f[0](d.clipped(gates[at]))
			state[i] = (1-z)*f[1](d.clipped(gates[at+2*h])) + z*state[i]
		}
	}
}

// newLSTM returns an LSTM cell. Its gates are in the order input, output, forget, cell.
func newLSTM(d *direction) cell {
	return func(w *gemm.Workspace, gates, state, memory []float32) {
		h, f, p := d.hidden, d.activations, d.peepholes
		d.add(w, gates, state, 0, 4)
		for i := range state {
			k := i % h
			at := i/h*4*h + k
			input := f[0](d.clipped(gates[at] + p[k]*memory[i]))
			forget := 1 - input
			if !d.coupled {
				forget = f[0](d.clipped(gates[at+2*h] + p[2*h+k]*memory[i]))
			}
			memory[i] = forget*memory[i] + input*f[1](d.clipped(gates[at+3*h]))
			state[i] = f[0](d.clipped(gates[at+h]+p[h+k]*memory[i])) * f[2](memory[i])
		}
	}
}

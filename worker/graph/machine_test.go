package graph

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// typed returns a copy of data as a tensor, or as a scalar if there is no shape.
func typed(dt tensor.Dtype, data []float64, shape ...int) G.Value {
	switch {
	case len(shape) == 0 && dt == G.Float32:
		return G.NewF32(float32(data[0]))
	case len(shape) == 0:
		return G.NewF64(data[0])
	}
	t := tensor.New(tensor.Of(dt), tensor.WithShape(shape...))
	for i, x := range data {
		setElement(t, i, x)
	}
	return t
}

func elementsOf(v G.Value) []float32 {
	out := make([]float32, v.Shape().TotalSize())
	noError(store(out, v))
	return out
}

func gradientOf(n *G.Node) []float32 {
	grad, err := n.Grad()
	noError(err)
	return elementsOf(grad)
}

func noError(err error) {
	if err != nil {
		panic(err)
	}
}

// tapeProgram is the state of a program that was written for the tape machine. It records what the program sees.
type tapeProgram struct {
	g          *G.ExprGraph
	dt         tensor.Dtype
	random     *rand.Rand
	newVM      func(*G.ExprGraph, ...G.VMOpt) G.VM
	inputs     G.Nodes
	learnables G.Nodes
	seen       [][]float32
	notices    []string
}

// newTapeProgram returns a program that runs on a Machine, or on the tape machine if on is nil.
func newTapeProgram(t *testing.T, dt tensor.Dtype, on program.Device) *tapeProgram {
	p := &tapeProgram{g: G.NewGraph(), dt: dt, random: rand.New(rand.NewPCG(1, 2))}
	p.newVM = func(g *G.ExprGraph, options ...G.VMOpt) G.VM {
		if on == nil {
			return G.NewTapeMachine(g, append(options, G.TraceExec())...) // otherwise the backward pass overwrites values
		}
		notify := func(line string) { p.notices = append(p.notices, line) }
		vm := NewMachine(g, MachineConfig{Float32: true, Device: on, Rand: rand.New(rand.NewPCG(3, 4)), Notify: notify}, options...)
		t.Cleanup(func() { noError(vm.Close()) })
		return vm
	}
	return p
}

func (p *tapeProgram) draw(shape ...int) G.Value {
	data := make([]float64, tensor.Shape(shape).TotalSize())
	for i := range data {
		data[i] = float64(p.random.Float32() - 0.5)
	}
	return typed(p.dt, data, shape...)
}

func (p *tapeProgram) input(shape ...int) *G.Node {
	n := G.NewTensor(p.g, p.dt, len(shape), G.WithShape(shape...), G.WithName(fmt.Sprint("x", len(p.inputs))))
	p.inputs = append(p.inputs, n)
	return n
}

func (p *tapeProgram) weight(shape ...int) *G.Node {
	n := G.NodeFromAny(p.g, p.draw(shape...), G.WithName(fmt.Sprint("w", len(p.learnables))))
	p.learnables = append(p.learnables, n)
	return n
}

func (p *tapeProgram) layer(x *G.Node, width int) *G.Node {
	return G.Must(G.Tanh(G.Must(G.BroadcastAdd(G.Must(G.Mul(x, p.weight(x.Shape()[1], width))), p.weight(1, width), nil, []byte{0}))))
}

func (p *tapeProgram) convolve(x *G.Node, channels int) *G.Node {
	y := G.Must(G.Conv2d(x, p.weight(channels, x.Shape()[1], 3, 3), tensor.Shape{3, 3}, []int{1, 1}, []int{1, 1}, []int{1, 1}))
	return G.Must(G.Rectify(y))
}

// fit differentiates the squared error of out, for the learnables that have no gradient yet.
func (p *tapeProgram) fit(out *G.Node) (cost *G.Node) {
	cost = G.Must(G.Mean(G.Must(G.Square(G.Must(G.Sub(out, p.input(out.Shape()...)))))))
	_, err := G.Grad(cost, slices.DeleteFunc(slices.Clone(p.learnables), func(n *G.Node) bool { return n.Deriv() != nil })...)
	noError(err)
	return cost
}

func (p *tapeProgram) machine() G.VM { return p.newVM(p.g, G.BindDualValues(p.learnables...)) }

func (p *tapeProgram) run(vm G.VM) {
	for _, n := range p.inputs {
		noError(G.Let(n, p.draw(n.Shape()...)))
	}
	vm.Reset()
	noError(vm.RunAll())
}

func (p *tapeProgram) see(values ...G.Value) {
	for _, v := range values {
		if v.Dtype() != p.dt {
			panic(fmt.Sprintf("got a value of %v, want %v", v.Dtype(), p.dt))
		}
		p.seen = append(p.seen, elementsOf(v))
	}
}

// train runs three steps, and calls between before each update.
func (p *tapeProgram) train(vm G.VM, between func()) {
	solver := G.NewVanillaSolver(G.WithLearnRate(0.1))
	for range 3 {
		p.run(vm)
		between()
		for _, n := range p.learnables {
			p.seen = append(p.seen, gradientOf(n))
		}
		noError(solver.Step(G.NodesToValueGrads(p.learnables)))
		if m, ok := vm.(*Machine); ok {
			m.Recycle()
		}
	}
}

var tapePrograms = map[string]func(p *tapeProgram){
	"convnet": func(p *tapeProgram) {
		h := G.Must(G.MaxPool2D(p.convolve(p.input(3, 2, 6, 6), 4), tensor.Shape{2, 2}, []int{0, 0}, []int{2, 2}))
		out := G.Must(G.SoftMax(p.layer(G.Must(G.Reshape(p.convolve(h, 2), tensor.Shape{3, 18})), 5)))
		var read G.Value
		G.Read(out, &read)
		cost := p.fit(out)
		p.train(p.machine(), func() { p.see(read, out.Value(), cost.Value()) })
	},
	"accumulation": func(p *tapeProgram) {
		p.fit(p.layer(p.input(4, 3), 2))
		vm := p.machine()
		p.train(vm, func() {
			p.run(vm)
			noError(vm.RunAll()) // without Reset
			p.see(p.learnables[0].Deriv().Value())
		})
	},
	"no dual values": func(p *tapeProgram) {
		p.fit(p.layer(p.input(4, 3), 2))
		vm := p.newVM(p.g)
		p.train(vm, func() { p.run(vm) })
	},
	"value transposed by the program": func(p *tapeProgram) {
		out := p.layer(p.input(3, 3), 3)
		p.fit(out)
		p.train(p.machine(), func() {
			p.see(out.Value())
			noError(out.Value().(*tensor.Dense).T())
		})
	},
	"recurrent state and a replaced weight": func(p *tapeProgram) {
		state := G.NodeFromAny(p.g, p.draw(4, 3), G.WithName("state"))
		first := state.Value()
		next := p.layer(G.Must(G.Add(state, p.input(4, 3))), 3)
		p.fit(next)
		p.train(p.machine(), func() { noError(errors.Join(G.Let(state, next.Value()), G.Let(p.learnables[0], p.draw(3, 3)))) })
		p.see(first)
	},
	"strided input": func(p *tapeProgram) {
		x := G.NewMatrix(p.g, p.dt, G.WithShape(4, 3), G.WithName("transposed"))
		v := p.draw(3, 4).(*tensor.Dense)
		noError(errors.Join(v.T(), G.Let(x, v)))
		out := p.layer(x, 2)
		p.run(p.newVM(p.g))
		p.see(out.Value())
	},
	"scalar weight": func(p *tapeProgram) {
		p.fit(G.Must(G.Mul(p.layer(p.input(4, 3), 2), p.weight())))
		p.train(p.machine(), func() {})
	},
	"two costs": func(p *tapeProgram) {
		x := p.input(4, 3)
		p.fit(p.layer(x, 2))
		p.fit(p.layer(x, 5))
		p.train(p.machine(), func() {})
	},
	"gradients as values": func(p *tapeProgram) {
		h := p.layer(p.input(4, 3), 5)
		p.fit(p.layer(h, 2))
		var norm, hidden G.Value
		G.Read(G.Must(G.Sum(G.Must(G.Mul(p.inputs[0], p.learnables[0].Deriv())))), &norm)
		G.Read(h.Deriv(), &hidden)
		p.train(p.machine(), func() { p.see(norm, hidden) })
	},
	"second machine for prediction": func(p *tapeProgram) {
		out := p.layer(p.input(4, 3), 2)
		p.fit(out)
		code, registers, err := G.CompileFunction(p.g, p.inputs[:1], G.Nodes{out})
		noError(err)
		predict := p.newVM(p.g, G.WithPrecompiled(code, registers), G.BindDualValues(p.learnables...))
		p.train(p.machine(), func() {
			p.run(predict)
			p.see(out.Value())
		})
	},
	"batch norm": func(p *tapeProgram) {
		h, _, _, norm, err := G.BatchNorm(p.layer(p.input(8, 3), 4), p.weight(1, 4), p.weight(1, 4), 0.3, 1e-5)
		out := p.layer(G.Must(h, err), 2)
		p.fit(out)
		vm := p.machine()
		for _, training := range []bool{true, false, true} {
			noError(norm.SetTraining(training))
			for range 2 {
				p.run(vm)
				mean, variance := norm.Stats()
				p.see(out.Value(), mean, variance)
			}
		}
		noError(norm.SetTraining(true)) // resets the statistics, which an export recovers
		weights, err := Between(p.inputs[:1], G.Nodes{out}).Weights()
		noError(err)
		for _, w := range weights {
			p.seen = append(p.seen, kernels.As[float32](w.Data))
		}
	},
}

// checkLikeTape runs a program on the tape machine and on a Machine, and returns the Machine's notices.
func checkLikeTape(t *testing.T, dt tensor.Dtype, on program.Device, main func(*tapeProgram)) []string {
	t.Helper()
	want, got := newTapeProgram(t, dt, nil), newTapeProgram(t, dt, on)
	main(want)
	main(got)
	for i, w := range want.seen {
		if !slices.EqualFunc(got.seen[i], w, func(a, b float32) bool { return approx.Equal(float64(a), float64(b), 1e-5*float64(largest(w))) }) {
			t.Errorf("value %d in %v = %v, want %v", i, dt, got.seen[i], w)
		}
	}
	return got.notices
}

func checkTapePrograms(t *testing.T, on program.Device) {
	for name, main := range tapePrograms {
		t.Run(name, func(t *testing.T) {
			for _, dt := range []tensor.Dtype{G.Float32, G.Float64} {
				if notices := checkLikeTape(t, dt, on, main); notices != nil {
					t.Errorf("%v: %q", dt, notices)
				}
			}
		})
	}
}

func TestMachineMatchesTape(t *testing.T) { checkTapePrograms(t, program.CPU{}) }

func TestMachineFallsBackToTape(t *testing.T) {
	for cause, main := range map[string]func(*tapeProgram){
		"no kernel for": func(p *tapeProgram) {
			p.fit(G.Must(G.ApplyOp(custom{"around"}, p.layer(p.input(4, 3), 2))))
			p.train(p.machine(), func() {})
		},
		"G.WithNaNWatch": func(p *tapeProgram) {
			p.fit(p.layer(p.input(4, 3), 2))
			p.train(p.newVM(p.g, G.WithNaNWatch()), func() {})
		},
		"two calls of G.Grad": func(p *tapeProgram) {
			critic := p.layer(p.input(4, 3), 2)
			p.fit(critic)
			p.fit(G.Must(G.HadamardProd(critic, p.layer(p.inputs[0], 2))))
			p.train(p.machine(), func() {})
		},
		"G.Backpropagate": func(p *tapeProgram) {
			out := p.layer(p.input(4, 3), 2)
			_, err := G.Backpropagate(G.Nodes{out}, G.Nodes{p.input(4, 2)}, p.learnables)
			noError(err)
			p.train(p.machine(), func() {})
		},
		"bounds of a G.Slice": func(p *tapeProgram) {
			rows := G.Must(G.Slice(p.input(8, 3), G.S(0, 4)))
			p.fit(G.Must(G.Rectify(p.layer(rows, 2))))
			p.train(p.machine(), func() { noError(G.UnsafeLet(rows, G.S(4, 8))) })
		},
	} {
		t.Run(cause, func(t *testing.T) {
			if notices := checkLikeTape(t, G.Float32, program.CPU{}, main); len(notices) != 1 || !strings.Contains(notices[0], cause) {
				t.Errorf("notices: %q", notices)
			}
		})
	}
}

// A program may keep scalars for as long as it likes, and tensors unless their run was recycled.
func TestMachineLeavesEarlierValues(t *testing.T) {
	p := newTapeProgram(t, G.Float32, program.CPU{})
	out := p.layer(p.input(4, 3), 2)
	cost := p.fit(out)
	vm := p.machine()
	var kept []G.Value
	var want [][]float32
	keep := func(n *G.Node) { kept, want = append(kept, n.Value()), append(want, elementsOf(n.Value())) }
	p.train(vm, func() { keep(cost) })
	for range 3 {
		p.run(vm)
		keep(out)
	}
	for i, v := range kept {
		if got := elementsOf(v); !slices.Equal(got, want[i]) {
			t.Errorf("value %d has changed from %v to %v", i, want[i], got)
		}
	}
}

func TestMachineKeepsFloat64(t *testing.T) {
	g, notice := G.NewGraph(), ""
	sum := G.Must(G.Add(G.NodeFromAny(g, 1e-12), G.NewConstant(1.0)))
	noError(NewMachine(g, MachineConfig{Notify: func(line string) { notice = line }}).RunAll())
	if got := sum.Value().Data(); got != 1+1e-12 || !strings.Contains(notice, "Float32Machine") {
		t.Errorf("1 + 1e-12 = %v, with the notice %q", got, notice)
	}
}

func TestMachineDropout(t *testing.T) {
	p := newTapeProgram(t, G.Float32, program.CPU{})
	w := p.weight(40, 50)
	out := G.Must(G.Dropout(w, 0.2))
	_, err := G.Grad(G.Must(G.Sum(out)), w)
	noError(err)
	vm, x := p.newVM(p.g), elementsOf(w.Value())
	mask := func() (factors []float32, dropped int) {
		p.run(vm)
		factors = gradientOf(w)
		for i, y := range elementsOf(out.Value()) {
			if y != x[i]*factors[i] {
				t.Fatalf("dropout turns %v into %v, with the gradient %v", x[i], y, factors[i])
			}
			if y == 0 {
				dropped++
			}
		}
		return factors, dropped
	}
	first, dropped := mask()
	if second, _ := mask(); slices.Equal(first, second) || dropped < 330 || dropped > 470 || largest(first) != 1.25 {
		t.Errorf("dropped %d of 2000 and scaled by %v; same mask twice: %t", dropped, largest(first), slices.Equal(first, second))
	}
	p.newVM(p.g, G.EvalMode()) // changes the operator, and so both machines
	if factors, dropped := mask(); dropped > 0 || largest(factors) != 1 {
		t.Errorf("evaluation dropped %d and scaled by %v", dropped, largest(factors))
	}
}

func TestMachineDrawsRandomNodesInEachRun(t *testing.T) {
	for _, on := range []program.Device{nil, program.CPU{}} {
		p := newTapeProgram(t, G.Float64, on)
		noise := G.GaussianRandomNode(p.g, p.dt, 0, 1, 2, 3)
		out := G.Must(G.HadamardProd(noise, p.weight(2, 3)))
		_, err := G.Grad(G.Must(G.Sum(out)), p.learnables...)
		noError(err)
		p.train(p.machine(), func() { p.see(noise.Value()) })
		if s := p.seen; !slices.Equal(s[0], s[1]) || slices.Equal(s[0], s[2]) || p.notices != nil {
			t.Errorf("on %T: noise and gradients: %v, notices: %q", on, s, p.notices)
		}
	}
}

func TestMachineNoiseDistributions(t *testing.T) {
	p := newTapeProgram(t, G.Float32, program.CPU{})
	want := map[*G.Node][2]float64{
		G.UniformRandomNode(p.g, p.dt, -1, 5, 200, 100):    {2, 3},
		G.GaussianRandomNode(p.g, p.dt, 1, 2, 200, 101):    {1, 4},
		G.BinomialRandomNode(p.g, p.dt, 4, 0.25, 200, 102): {1, 0.75},
	}
	for n := range want {
		G.Must(G.Neg(n))
	}
	p.run(p.newVM(p.g))
	for n, moments := range want {
		var sum, squares, count float64
		for _, x := range elementsOf(n.Value()) {
			sum, squares, count = sum+float64(x), squares+float64(x*x), count+1
		}
		mean := sum / count
		if variance := squares/count - mean*mean; !approx.Close(mean, moments[0], 0.05) || !approx.Close(variance, moments[1], 0.05) || p.notices != nil {
			t.Errorf("%v has the mean %v and the variance %v, want %v; notices: %q", n.Op(), mean, variance, moments, p.notices)
		}
	}
}

func TestMachineKeepsFeatureMapsOnRequest(t *testing.T) {
	for _, request := range []string{"", "G.Read", "G.TraceExec"} {
		p := newTapeProgram(t, G.Float32, program.CPU{})
		hidden := p.convolve(p.input(2, 1, 72, 72), 8)
		out := p.convolve(hidden, 8)
		var options []G.VMOpt
		switch request {
		case "G.Read":
			G.Read(hidden, new(G.Value))
		case "G.TraceExec":
			options = append(options, G.TraceExec())
		}
		p.run(p.newVM(p.g, options...))
		p.see(out.Value())
		if _, kept := hidden.Value().(*tensor.Dense); kept != (request != "") || !kept && !strings.Contains(fmt.Sprint(hidden.Value()), "G.Read") {
			t.Errorf("with %q, the value is a %T", request, hidden.Value())
		}
	}
}

func TestMachineNamesUnboundInput(t *testing.T) {
	p := newTapeProgram(t, G.Float32, program.CPU{})
	p.layer(p.input(4, 3), 2)
	if err := p.machine().RunAll(); err == nil || !strings.Contains(err.Error(), "x0 (4, 3) has no value") {
		t.Errorf("got %v", err)
	}
}

// rejectingDevice fails to load any program.
type rejectingDevice struct{ err error }

func (d rejectingDevice) Load(*program.Program) (program.Step, error) { return nil, d.err }

func TestMachineOnRejectingDevice(t *testing.T) {
	notices := checkLikeTape(t, G.Float32, rejectingDevice{&program.UnsupportedError{Op: op.ReLU{}}}, tapePrograms["accumulation"])
	if len(notices) != 1 || !strings.Contains(notices[0], "no kernel for op.ReLU") {
		t.Errorf("notices: %q", notices)
	}
	full := errors.New("out of memory")
	p := newTapeProgram(t, G.Float32, rejectingDevice{full})
	p.layer(p.weight(4, 3), 2)
	if err := p.machine().RunAll(); !errors.Is(err, full) {
		t.Errorf("got %v, want %v", err, full)
	}
}

func TestMachineReusesMemory(t *testing.T) {
	for _, dt := range []tensor.Dtype{G.Float32, G.Float64} {
		p := newTapeProgram(t, dt, program.CPU{})
		h, _, _, _, err := G.BatchNorm(p.layer(p.input(8, 3), 4), p.weight(1, 4), p.weight(1, 4), 0.3, 1e-5)
		G.Read(p.fit(G.Must(G.Dropout(G.Must(h, err), 0.1))), new(G.Value))
		vm := p.machine().(*Machine)
		p.run(vm)
		if n := testing.AllocsPerRun(20, func() {
			vm.Recycle()
			vm.Reset()
			noError(vm.RunAll())
		}); n > 0 {
			t.Errorf("a run in %v allocates %v times", dt, n)
		}
	}
}

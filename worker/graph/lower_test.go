package graph

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/worker/internal/autodiff"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// listed describes a network and lists its training pass.
func listed(build func(g *G.ExprGraph) Net, seed uint64) (l *schedule, memory map[*G.Node][]float32, net Net, err error) {
	defer withoutStabilization()()
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%v", p)
		}
	}()
	g := G.NewGraph()
	net = build(g)
	memory = make(map[*G.Node][]float32)
	r := rand.New(rand.NewPCG(seed, 7))
	mask := G.NewTensor(g, tensor.Float32, net.Losses.Dims(), G.WithShape(net.Losses.Shape()...), G.WithName(maskName))
	for _, n := range append(append(G.Nodes{mask}, net.Inputs...), net.Params...) {
		data := make([]float32, n.Shape().TotalSize())
		for i := range data {
			data[i] = float32(r.NormFloat64()) / 2
		}
		memory[n] = data
		if err := G.Let(n, dense(n.Shape(), data)); err != nil {
			return nil, nil, net, err
		}
	}
	l = newSchedule()
	if _, err = l.Want(net.Losses); err == nil {
		_, err = l.Backward(net.Losses, mask, net.Params)
	}
	return l, memory, net, err
}

// outcome returns the losses and gradients of a pass.
func outcome(p model.Pass, params int) (all [][]float32, err error) {
	all = make([][]float32, params+1)
	for range 2 { // the second must be like the first
		if err = p.Run(op.Draw{Train: true}, func(param int, grad []float32) {
			all[param+1] = append([]float32{}, grad...)
		}); err != nil {
			return nil, err
		}
	}
	all[0], err = p.Read(0)
	return all, err
}

// checkDerivatives compares the gradient of each parameter, in a random direction, with central differences.
// A step may cross a kink or a jump of the network, so one of several step sizes has to agree.
func checkDerivatives(t *testing.T, name string, l *schedule, memory map[*G.Node][]float32, net Net) {
	t.Helper()
	pass, err := plan(l, memory, program.CPU{})
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	run := func() (loss float64, grads [][]float32) {
		all, err := outcome(pass, len(net.Params))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		for row, weight := range memory[net.Losses.Graph().ByName(maskName)[0]] {
			loss += float64(weight * all[0][row])
		}
		return loss, all[1:]
	}
	_, grads := run()
	r := rand.New(rand.NewPCG(1, 2))
	for i, p := range net.Params {
		w, start := memory[p], slices.Clone(memory[p])
		direction := make([]float32, len(w))
		var got float64
		for j := range w {
			direction[j] = 2*r.Float32() - 1
			got += float64(direction[j] * grads[i][j])
		}
		at := func(h float32) float64 {
			for j := range w {
				w[j] = start[j] + h*direction[j]
			}
			defer copy(w, start)
			loss, _ := run()
			return loss
		}
		var want []float64
		for _, h := range []float32{1e-2, 2e-3, 4e-4} {
			want = append(want, (at(h)-at(-h))/float64(2*h))
		}
		if !slices.ContainsFunc(want, func(w float64) bool { return approx.Close(got, w, 3e-3) }) {
			t.Errorf("%s: the derivative along %s is %v, finite differences say %v", name, p.Name(), got, want)
		}
	}
}

func TestNetworksAreLowered(t *testing.T) {
	for name, d := range networks {
		if m := newModel(t, d, 3); m.Notice() != "" {
			t.Errorf("%s: %s", name, m.Notice())
		}
	}
}

// sprout is a random network of gorgonia's own operators.
type sprout struct {
	*rand.Rand
	g      *G.ExprGraph
	rows   int
	params G.Nodes
	pool   G.Nodes // rows × something
}

func (s *sprout) param(shape ...int) *G.Node {
	n := Param(s.g, fmt.Sprintf("w%d", len(s.params)), Zeros(), shape...)
	s.params = append(s.params, n)
	return n
}

func (s *sprout) any() *G.Node { return s.pool[s.IntN(len(s.pool))] }

func (s *sprout) column(n *G.Node) *G.Node {
	return G.Must(G.Reshape(n, tensor.Shape{s.rows, 1}))
}

var tamed = []func(*G.Node) (*G.Node, error){G.Exp, G.Cube, G.Square, G.Sin, G.Cos, G.Tanh, G.Sigmoid, G.Neg, G.Abs, G.Softplus, G.Expm1, G.Rectify, G.Sign}

var positive = []func(*G.Node) (*G.Node, error){G.Log, G.Log2, G.Log1p, G.Sqrt, G.Inverse}

var pairs = []func(a, b *G.Node) (*G.Node, error){G.Add, G.Sub, G.HadamardProd}

var compared = []func(a, b *G.Node, same bool) (*G.Node, error){G.Gt, G.Gte, G.Lt, G.Lte, G.Eq, G.Ne}

func (s *sprout) grow() *G.Node {
	x := s.any()
	width := x.Shape()[1]
	mild := G.Must(G.Tanh(x))
	one := G.NewConstant(float32(1 + s.Float32()))
	switch s.IntN(16) {
	case 0:
		return G.Must(tamed[s.IntN(len(tamed))](mild))
	case 1:
		return G.Must(positive[s.IntN(len(positive))](G.Must(G.Add(G.Must(G.Square(mild)), one))))
	case 2:
		return G.Must(pairs[s.IntN(len(pairs))](x, G.Must(G.Sigmoid(x))))
	case 3:
		return G.Must(pairs[s.IntN(len(pairs))](one, mild))
	case 4:
		return G.Must(G.HadamardDiv(mild, G.Must(G.Add(one, G.Must(G.Square(x))))))
	case 5:
		return G.Must(G.HadamardProd(x, G.Must(compared[s.IntN(len(compared))](mild, G.Must(G.Sub(mild, G.Must(G.Sin(x)))), true))))
	case 6:
		return G.Must(G.Mul(mild, s.param(width, 2+s.IntN(4))))
	case 7:
		return G.Must(G.Mul(mild, G.Must(G.Transpose(s.param(2+s.IntN(4), width)))))
	case 8:
		return G.Must(G.BroadcastAdd(mild, s.param(1, width), nil, []byte{0}))
	case 9:
		return G.Must(G.BroadcastHadamardProd(x, s.column(G.Must(G.Mean(mild, 1))), nil, []byte{1}))
	case 10:
		if width == 1 { // along the column forwards, and wrong backwards
			return x
		}
		if s.IntN(2) == 0 {
			return G.Must(G.SoftMax(x))
		}
		return G.Must(G.LogSoftMax(x, 1))
	case 11:
		lo := s.IntN(width)
		part := G.Must(G.Slice(x, nil, G.S(lo, lo+1+s.IntN(width-lo))))
		return G.Must(G.Reshape(part, tensor.Shape{s.rows, part.Shape().TotalSize() / s.rows}))
	case 12:
		return G.Must(G.Concat(1, x, mild, s.any()))
	case 13:
		list := make([]int, 1+s.IntN(4))
		for i := range list {
			list[i] = s.IntN(width)
		}
		chosen := G.Must(G.ByIndices(G.Must(G.Transpose(x)), G.NewConstant(tensor.New(tensor.WithBacking(list)), G.WithName(fmt.Sprint(list))), 0))
		return G.Must(G.Transpose(chosen))
	case 14:
		y := s.any()
		a := G.Must(G.Reshape(mild, tensor.Shape{s.rows, width, 1}))
		b := G.Must(G.Reshape(G.Must(G.Tanh(y)), tensor.Shape{s.rows, 1, y.Shape()[1]}))
		if s.IntN(2) == 0 {
			a, b = G.Must(G.Transpose(a, 0, 2, 1)), G.Must(G.Transpose(b, 0, 2, 1))
			return G.Must(G.Reshape(G.Must(G.BatchedMatMul(a, b, true, true)), tensor.Shape{s.rows, width * y.Shape()[1]}))
		}
		return G.Must(G.Reshape(G.Must(G.BatchedMatMul(a, b)), tensor.Shape{s.rows, width * y.Shape()[1]}))
	default:
		return s.column(G.Must(G.Mul(mild, s.param(width))))
	}
}

func (s *sprout) net() Net {
	x := Input(s.g, "x", s.rows, 4)
	s.pool = G.Nodes{x, G.Must(G.Mul(x, s.param(4, 3)))}
	for range 4 + s.IntN(8) {
		if n := s.grow(); n.Shape()[1] <= 12 {
			s.pool = append(s.pool, n)
		}
	}
	last := s.pool[max(0, len(s.pool)-3):]
	all := last[0]
	if len(last) > 1 {
		all = G.Must(G.Concat(1, last...))
	}
	losses := G.Must(G.Sum(G.Must(G.Tanh(all)), 1))
	reached := make(map[*G.Node]bool)
	for _, n := range autodiff.Postorder(nodes{}, losses) {
		reached[n] = true
	}
	net := Net{Inputs: G.Nodes{x}, Losses: losses, Outputs: all}
	for _, p := range s.params {
		if reached[p] {
			net.Params = append(net.Params, p)
		}
	}
	return net
}

// Random networks show that gradients are right where operators are combined and nodes have several users.
func TestRandomNetworks(t *testing.T) {
	var ran int
	for seed := range uint64(250) {
		l, memory, net, err := listed(func(g *G.ExprGraph) Net {
			s := &sprout{Rand: rand.New(rand.NewPCG(seed, 0)), g: g}
			s.rows = 2 + s.IntN(4)
			return s.net()
		}, seed)
		if err != nil || len(net.Params) == 0 {
			continue // gorgonia can't, or what is left has no gradient
		}
		checkDerivatives(t, fmt.Sprintf("seed %d", seed), l, memory, net)
		ran++
		if t.Failed() {
			return
		}
	}
	if ran < 150 {
		t.Errorf("only %d of 250 networks ran", ran)
	}
}

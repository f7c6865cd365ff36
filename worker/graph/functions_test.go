//go:build !race

package graph

import (
	"fmt"
	"math"
	"slices"

	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// This file is the table of the conformance test: gorgonia's functions, each with the calls that are tried.

// function is a row of docs/reference/operators.md.
type function struct {
	name  string
	note  string
	calls []call
}

// call is one use of a function.
type call struct {
	args      string // what distinguishes it, beside the shapes
	shapes    []dims // of the operands
	draw      func(u float64) float64
	build     func(x G.Nodes) (*G.Node, error)
	want      func(x []array) array
	evaluated func(x []array) array // the result outside of training, if that differs; such a call needs real rows
	flat      bool                  // the result is piecewise constant, so its gradient is zero
	refused   string                // part of the error, if graph.New must refuse the call
	fixed     bool                  // the call depends on the number of rows, so it is tried for severalRows only
}

// dims is a shape, in which R stands for the number of rows.
type dims = []int

const R = -1

// Operands are made of uniform values u from 0 to 1. By default they lie between -2 and 2.
func aboveZero(u float64) float64   { return 0.3 + 2*u }
func probability(u float64) float64 { return 0.1 + 0.8*u }
func withTies(u float64) float64    { return math.Floor(3*u) - 1 }
func extreme(u float64) float64     { return 300*u - 150 }

var ranks = []dims{{}, {R}, {R, 1}, {R, 4}, {R, 1, 3}, {R, 2, 3}, {R, 2, 1, 3}, {R, 1, 1, 1}}

// excluded are the exported functions that return nodes and are not in the table, with the reason.
var excluded = map[string][]string{
	"makes a leaf from values, not from nodes": {
		"NewScalar", "NewVector", "NewMatrix", "NewTensor", "NewConstant", "NodeFromAny", "NewUniqueNode", "OneHotVector",
	},
	"returns nodes that exist": {
		"Compile", "CompileFunction", "Must", "NodesFromInputs", "Sort", "UnstableSort",
		"WalkGraph",
	},
	"wraps a function that is in the table": {"LiftResult", "TransformResult", "Lift1", "Lift1Axial", "Lift2", "Lift2Broadcast"},
	"computes nothing; tested with Let":     {"Read"},
}

func functions() []function {
	return slices.Concat(elementwiseFunctions(), binaryFunctions(), productFunctions(), axisFunctions(),
		shapeFunctions(), imageFunctions(), trainingFunctions(), otherFunctions())
}

// of1 makes a call with one operand.
func of1(shape dims, args any, build func(x *G.Node) (*G.Node, error), want func(x array) array) call {
	c := call{args: fmt.Sprint(args), shapes: []dims{shape}, build: func(x G.Nodes) (*G.Node, error) { return build(x[0]) }}
	if want != nil {
		c.want = func(x []array) array { return want(x[0]) }
	}
	return c
}

// of2 makes a call with two operands.
func of2(a, b dims, args any, build func(a, b *G.Node) (*G.Node, error), want func(a, b array) array) call {
	c := call{args: fmt.Sprint(args), shapes: []dims{a, b}, build: func(x G.Nodes) (*G.Node, error) { return build(x[0], x[1]) }}
	if want != nil {
		c.want = func(x []array) array { return want(x[0], x[1]) }
	}
	return c
}

func (c call) drawn(draw func(float64) float64) call { c.draw = draw; return c }
func (c call) refusing(text string) call             { c.refused, c.fixed = text, true; return c }
func (c call) forSeveralRows() call                  { c.fixed = true; return c }
func (c call) withoutGradient() call                 { c.flat = true; return c }

func (f function) with(note string, calls ...call) function {
	f.note, f.calls = note, append(f.calls, calls...)
	return f
}

func (f function) withoutGradient() function {
	for i := range f.calls {
		f.calls[i].flat = true
	}
	return f
}

func elementwise(name string, build func(*G.Node) (*G.Node, error), want, draw func(float64) float64) function {
	f := function{name: name}
	for _, s := range ranks {
		f.calls = append(f.calls, of1(s, "", build, func(x array) array { return x.each(want) }).drawn(draw))
	}
	return f
}

// formula is a composition that overflows or cancels in float32 unless it is rewritten.
func formula(args string, build func(x, one *G.Node) *G.Node, want func(float64) float64, draw func(float64) float64) call {
	return of1(dims{R, 4}, args, func(x *G.Node) (*G.Node, error) { return build(x, G.NewConstant(float32(1))), nil },
		func(x array) array { return x.each(want) }).drawn(draw)
}

func elementwiseFunctions() []function {
	softplus := func(x float64) float64 { return math.Log1p(math.Exp(x)) }
	must := G.Must
	return []function{
		elementwise("Abs", G.Abs, math.Abs, nil),
		elementwise("Sign", G.Sign, func(x float64) float64 { return indicator(x > 0) - indicator(x < 0) },
			nil).withoutGradient(),
		elementwise("Ceil", G.Ceil, math.Ceil, nil).withoutGradient(),
		elementwise("Floor", G.Floor, math.Floor, nil).withoutGradient(),
		elementwise("Sin", G.Sin, math.Sin, nil),
		elementwise("Cos", G.Cos, math.Cos, nil),
		elementwise("Exp", G.Exp, math.Exp, nil).with("",
			formula("of (exp(x / 1e6) - 1) · 1e6", func(x, one *G.Node) *G.Node {
				million := G.NewConstant(float32(1e6))
				return must(G.Mul(must(G.Sub(must(G.Exp(must(G.Div(x, million)))), one)), million))
			}, func(x float64) float64 { return math.Expm1(x/1e6) * 1e6 }, nil)),
		elementwise("Log", G.Log, math.Log, aboveZero).
			with("The logarithm of `SoftMax`, `Sigmoid`, 1 - `Sigmoid` and 1 + `Exp` doesn't overflow.",
				formula("of Sigmoid", func(x, _ *G.Node) *G.Node { return must(G.Log(must(G.Sigmoid(x)))) },
					func(x float64) float64 { return -softplus(-x) }, extreme),
				formula("of 1 - Sigmoid",
					func(x, one *G.Node) *G.Node { return must(G.Log(must(G.Sub(one, must(G.Sigmoid(x)))))) },
					func(x float64) float64 { return -softplus(x) }, extreme),
				formula("of 1 + Exp", func(x, one *G.Node) *G.Node { return must(G.Log(must(G.Add(one, must(G.Exp(x)))))) },
					softplus, extreme),
				of1(dims{R, 4}, "of a SoftMax that is also used itself", func(x *G.Node) (*G.Node, error) {
					p := must(G.SoftMax(x))
					return G.Add(p, must(G.Log(p)))
				}, func(x array) array { return zip(x.softmax(1), x.softmax(1).each(math.Log), plus) }).drawn(extreme)),
		elementwise("Log2", G.Log2, math.Log2, aboveZero),
		elementwise("Log1p", G.Log1p, math.Log1p, aboveZero).with("",
			formula("of Exp", func(x, _ *G.Node) *G.Node { return must(G.Log1p(must(G.Exp(x)))) }, softplus, extreme)),
		elementwise("Expm1", G.Expm1, math.Expm1, nil),
		elementwise("Neg", G.Neg, func(x float64) float64 { return -x }, nil),
		elementwise("Square", G.Square, func(x float64) float64 { return x * x }, nil),
		elementwise("Cube", G.Cube, func(x float64) float64 { return x * x * x }, nil),
		elementwise("Sqrt", G.Sqrt, math.Sqrt, aboveZero),
		elementwise("Inverse", G.Inverse, func(x float64) float64 { return 1 / x }, aboveZero),
		elementwise("InverseSqrt", G.InverseSqrt, func(x float64) float64 { return 1 / math.Sqrt(x) }, aboveZero),
		elementwise("Tanh", G.Tanh, math.Tanh, nil),
		elementwise("Sigmoid", G.Sigmoid, logistic, nil),
		elementwise("Softplus", G.Softplus, softplus, nil),
		elementwise("Mish", G.Mish, func(x float64) float64 { return x * math.Tanh(softplus(x)) }, nil),
		elementwise("Rectify", G.Rectify, func(x float64) float64 { return max(x, 0) }, nil),
		elementwise("LeakyRelu", func(x *G.Node) (*G.Node, error) { return G.LeakyRelu(x, 0.1) },
			func(x float64) float64 { return max(x, 0.1*x) }, nil),
	}
}

// pairwise tries operands of one shape, and with scalars also a scalar on either side.
func pairwise(name string, build func(a, b *G.Node) (*G.Node, error), want func(a, b float64) float64,
	draw func(float64) float64, scalars bool,
) function {
	f := function{name: name}
	add := func(a, b dims) {
		f.calls = append(f.calls, of2(a, b, "", build, func(a, b array) array { return zip(a, b, want) }).drawn(draw))
	}
	for _, s := range ranks {
		add(s, s)
	}
	for _, s := range []dims{{R}, {R, 4}, {R, 2, 1, 3}} {
		if scalars {
			add(s, dims{})
			add(dims{}, s)
		}
	}
	twice := of1(dims{R, 4}, "of x and x", func(x *G.Node) (*G.Node, error) { return build(x, x) },
		func(x array) array { return zip(x, x, want) })
	f.calls = append(f.calls, twice.drawn(draw))
	return f
}

type broadcaster = func(a, b *G.Node, left, right []byte) (*G.Node, error)

func broadcasting(name string, build broadcaster, want func(a, b float64) float64, draw func(float64) float64) function {
	f := function{name: name}
	// An operand may lack the axes along which it is broadcast.
	widen := func(x array, rank int, axes []byte) array {
		shape := slices.Clone(x.shape)
		for _, axis := range slices.Sorted(slices.Values(axes)) {
			if len(shape) < rank {
				shape = slices.Insert(shape, int(axis), 1)
			}
		}
		return x.as(shape...)
	}
	for _, p := range []struct {
		a, b        dims
		left, right []byte
	}{
		{dims{R}, dims{1}, nil, []byte{0}},
		{dims{R, 4}, dims{1, 4}, nil, []byte{0}},
		{dims{R, 4}, dims{4}, nil, []byte{0}},
		{dims{R}, dims{R, 4}, []byte{1}, nil},
		{dims{R, 1}, dims{1, 4}, []byte{1}, []byte{0}},
		{dims{R, 2, 4}, dims{R, 4}, nil, []byte{1}},
		{dims{1, 2, 1}, dims{R, 2, 4}, []byte{2, 0}, nil},
		{dims{R, 2, 2, 3}, dims{1, 2, 1, 1}, nil, []byte{0, 2, 3}},
		{dims{R, 1, 2, 1}, dims{1, 2, 1, 3}, []byte{1, 3}, []byte{0, 2}},
	} {
		rank := max(len(p.a), len(p.b))
		f.calls = append(f.calls, of2(p.a, p.b, fmt.Sprint(p.left, p.right),
			func(a, b *G.Node) (*G.Node, error) { return build(a, b, p.left, p.right) },
			func(a, b array) array { return zip(widen(a, rank, p.left), widen(b, rank, p.right), want) }).drawn(draw))
	}
	return f
}

func binaryFunctions() (all []function) {
	for _, f := range []struct {
		name      string
		plain     func(a, b *G.Node) (*G.Node, error)
		broadcast broadcaster
		want      func(a, b float64) float64
		draw      func(float64) float64
	}{
		{"Add", G.Add, G.BroadcastAdd, plus, nil},
		{"Sub", G.Sub, G.BroadcastSub, minus, nil},
		{"HadamardProd", G.HadamardProd, G.BroadcastHadamardProd, times, nil},
		{"HadamardDiv", G.HadamardDiv, G.BroadcastHadamardDiv, over, aboveZero},
		{"Pow", G.Pow, G.BroadcastPow, math.Pow, aboveZero},
	} {
		all = append(all, pairwise(f.name, f.plain, f.want, f.draw, true),
			broadcasting("Broadcast"+f.name, f.broadcast, f.want, f.draw))
	}
	for _, f := range []struct {
		name      string
		plain     func(a, b *G.Node, same bool) (*G.Node, error)
		broadcast func(a, b *G.Node, same bool, left, right []byte) (*G.Node, error)
		holds     func(a, b float64) bool
	}{
		{"Lt", G.Lt, G.BroadcastLt, func(a, b float64) bool { return a < b }},
		{"Lte", G.Lte, G.BroadcastLte, func(a, b float64) bool { return a <= b }},
		{"Gt", G.Gt, G.BroadcastGt, func(a, b float64) bool { return a > b }},
		{"Gte", G.Gte, G.BroadcastGte, func(a, b float64) bool { return a >= b }},
		{"Eq", G.Eq, G.BroadcastEq, func(a, b float64) bool { return a == b }},
		{"Ne", G.Ne, G.BroadcastNe, func(a, b float64) bool { return a != b }},
	} {
		want := func(a, b float64) float64 { return indicator(f.holds(a, b)) }
		plain := func(a, b *G.Node) (*G.Node, error) { return f.plain(a, b, true) }
		broadcast := func(a, b *G.Node, left, right []byte) (*G.Node, error) { return f.broadcast(a, b, true, left, right) }
		all = append(all, pairwise(f.name, plain, want, withTies, true).withoutGradient(),
			broadcasting("Broadcast"+f.name, broadcast, want, withTies).withoutGradient())
	}
	auto := func(a, b dims) call {
		return of2(a, b, "", func(a, b *G.Node) (*G.Node, error) { return G.Auto(G.BroadcastSub, a, b) },
			func(a, b array) array { return zip(a, b, minus) })
	}
	three := func(build func(G.Nodes, ...G.NodeConsOpt) (*G.Node, error), want func(a, b float64) float64, shapes ...dims) call {
		return call{
			shapes: shapes, build: func(x G.Nodes) (*G.Node, error) { return build(x) },
			want: func(x []array) array { return zip(zip(x[0], x[1], want), x[2], want) },
		}
	}
	masked := of1(dims{R, 4}, "of x and -Inf", func(x *G.Node) (*G.Node, error) {
		return G.MaxBetween(x, G.Must(G.Log(G.Must(G.Lt(x, x, true)))))
	}, func(x array) array { return x })
	return append(all,
		pairwise("Div", G.Div, over, aboveZero, true),
		pairwise("MaxBetween", G.MaxBetween, math.Max, nil, false).
			with("On a tie, the first operand gets the gradient.", masked),
		pairwise("MinBetween", G.MinBetween, math.Min, nil, false).
			with("On a tie, the first operand gets the gradient."),
		pairwise("BinaryXent", G.BinaryXent, func(p, y float64) float64 { return -y*math.Log(p) - (1-y)*math.Log(1-p) },
			probability, false),
		broadcasting("Broadcast", func(a, b *G.Node, left, right []byte) (*G.Node, error) {
			a, b, err := G.Broadcast(a, b, G.NewBroadcastPattern(left, right))
			return G.Sub(G.Must(a, err), b)
		}, minus, nil),
		function{"Auto", "", []call{
			auto(dims{R, 4}, dims{1, 4}), auto(dims{R, 1, 3}, dims{1, 2, 1}),
			auto(dims{1, 2, 1, 1}, dims{R, 2, 2, 3}),
		}},
		function{"ReduceAdd", "", []call{
			three(G.ReduceAdd, plus, dims{R}, dims{R}, dims{R}),
			three(G.ReduceAdd, plus, dims{R, 2, 1, 3}, dims{}, dims{R, 2, 1, 3}),
		}},
		function{"ReduceMul", "", []call{
			three(G.ReduceMul, times, dims{}, dims{}, dims{}),
			three(G.ReduceMul, times, dims{}, dims{R, 2, 3}, dims{}),
		}},
	)
}

func productFunctions() []function {
	mul := func(a, b dims) call {
		return of2(a, b, "", G.Mul, func(a, b array) array {
			if len(a.shape) == 0 || len(b.shape) == 0 {
				return zip(a, b, times)
			}
			return contract(a, b, []int{len(a.shape) - 1}, []int{0})
		})
	}
	batched := func(a, b dims, transA, transB bool) call {
		return of2(a, b, fmt.Sprint(transA, transB),
			func(a, b *G.Node) (*G.Node, error) { return G.BatchedMatMul(a, b, transA, transB) },
			func(a, b array) array { return multiplyBatches(a, b, transA, transB) })
	}
	outer := func(a, b dims) call {
		return of2(a, b, "", G.OuterProd, func(a, b array) array { return contract(a, b, nil, nil) })
	}
	dot := func(a, b dims, aAxes, bAxes []int) call {
		return of2(a, b, fmt.Sprint(aAxes, bAxes), func(a, b *G.Node) (*G.Node, error) { return G.Tensordot(aAxes, bAxes, a, b) },
			func(a, b array) array { return contract(a, b, aAxes, bAxes) })
	}
	return []function{
		{"Mul", "", []call{
			mul(dims{R, 4}, dims{4, 2}), mul(dims{R, 4}, dims{4, 1}), mul(dims{R, 1}, dims{1, 4}), mul(dims{R, 3}, dims{3, 3}),
			mul(dims{R, 4}, dims{4}), mul(dims{R, 3}, dims{3}), mul(dims{R, 1}, dims{1}), mul(dims{4}, dims{4, 2}),
			mul(dims{3}, dims{3, 3}),
			mul(dims{4}, dims{4, 1}), mul(dims{R}, dims{R}), mul(dims{}, dims{R, 2, 3}), mul(dims{R, 2, 1, 3}, dims{}),
		}},
		{"BatchedMatMul", "", []call{
			batched(dims{R, 2, 4}, dims{R, 4, 3}, false, false), batched(dims{R, 4, 2}, dims{R, 4, 3}, true, false),
			batched(dims{R, 2, 4}, dims{R, 3, 4}, false, true), batched(dims{R, 4, 2}, dims{R, 3, 4}, true, true),
			batched(dims{R, 1, 4}, dims{R, 4, 1}, false, false), batched(dims{R, 2, 1}, dims{R, 1, 3}, false, false),
			batched(dims{R, 2, 2, 4}, dims{R, 2, 4, 3}, false, false), batched(dims{R, 2, 4, 2}, dims{R, 2, 3, 4}, true, true),
		}},
		{"OuterProd", "", []call{outer(dims{R}, dims{4}), outer(dims{R}, dims{3}), outer(dims{R}, dims{1})}},
		{"Tensordot", "", []call{
			dot(dims{4}, dims{4}, []int{0}, []int{0}), dot(dims{R, 4}, dims{4}, []int{1}, []int{0}),
			dot(dims{R, 4}, dims{2, 4}, []int{1}, []int{1}), dot(dims{R, 2, 4}, dims{4, 3}, []int{2}, []int{0}),
			dot(dims{R, 2, 4}, dims{4, 1, 2}, []int{2, 1}, []int{0, 2}), dot(dims{R, 2}, dims{3}, nil, nil),
			dot(dims{R, 2, 3, 4}, dims{4, 2, 2, 3}, []int{3, 1}, []int{0, 2}),
			dot(dims{R, 2, 4}, dims{R, 4}, []int{0, 2}, []int{0, 1}),
		}},
	}
}

func reduction(name string, build func(*G.Node, ...int) (*G.Node, error), want func([]float64) float64) function {
	f := function{name: name}
	add := func(shape dims, lists ...[]int) {
		for _, axes := range lists {
			f.calls = append(f.calls, of1(shape, axes,
				func(x *G.Node) (*G.Node, error) { return build(x, slices.Clone(axes)...) },
				func(x array) array { return x.reduce(want, axes...) }))
		}
	}
	add(dims{R}, nil, []int{0})
	add(dims{R, 4}, nil, []int{0}, []int{1}, []int{1, 0})
	add(dims{R, 1}, []int{0}, []int{1})
	add(dims{R, 2, 4}, nil, []int{0}, []int{1}, []int{2}, []int{1, 2}, []int{2, 1}, []int{0, 2})
	add(dims{R, 1, 4}, []int{1}, []int{2})
	add(dims{R, 2, 3, 4}, nil, []int{1}, []int{2}, []int{3}, []int{2, 3}, []int{1, 3}, []int{3, 1, 2}, []int{0, 2, 3},
		[]int{2, 0})
	add(dims{R, 2, 1, 1}, []int{2, 3}, []int{1})
	return f
}

// alongAxis tries a function that keeps the shape and has an optional axis, which is the last by default.
func alongAxis(name string, build func(*G.Node, ...int) (*G.Node, error), want func(x array, axis int) array) function {
	f := function{name: name}
	add := func(shape dims, axes ...int) {
		f.calls = append(f.calls, of1(shape, axes, func(x *G.Node) (*G.Node, error) { return build(x, axes...) },
			func(x array) array { return want(x, (append(axes, -1)[0]+len(shape))%len(shape)) }))
	}
	for _, shape := range []dims{{4}, {R, 4}, {R, 2, 4}, {R, 2, 1, 4}} {
		add(shape)
		for axis := range shape {
			add(shape, axis)
		}
	}
	add(dims{R, 1}, 1)
	add(dims{R, 2, 4}, -2)
	return f
}

func axisFunctions() []function {
	norm := function{name: "Norm", note: "gorgonia omits the absolute value, which matters for odd p. gorun includes it."}
	for _, p := range []int{2, 1, 3, 4} {
		for axis, shape := range []dims{{4}, {R, 4}, {R, 2, 4}, {R, 2, 1, 4}} {
			norm.calls = append(norm.calls, of1(shape, fmt.Sprint(axis, p),
				func(x *G.Node) (*G.Node, error) { return G.Norm(x, axis, p) },
				func(x array) array {
					powers := x.each(func(x float64) float64 { return math.Pow(math.Abs(x), float64(p)) })
					return powers.reduce(total, axis).each(func(sum float64) float64 { return math.Pow(sum, 1/float64(p)) })
				}))
		}
	}
	keep := func(shape dims, left bool, axis int) call {
		return of1(shape, fmt.Sprint(left, axis), func(x *G.Node) (*G.Node, error) {
			return G.KeepDims(x, left, func(x *G.Node) (*G.Node, error) { return G.Sum(x, axis) })
		}, func(x array) array { return x.reduce(total, axis) })
	}
	tied := of1(dims{R, 4}, "of equal elements", func(x *G.Node) (*G.Node, error) { return G.Max(G.Must(G.Concat(1, x, x)), 1) },
		func(x array) array { return x.reduce(slices.Max, 1) })
	column := of1(dims{4, 1}, "of a column", func(x *G.Node) (*G.Node, error) { return G.SoftMax(x) },
		func(x array) array { return x.softmax(0) })
	sparsemax := func(draw func(float64) float64) call {
		return of1(dims{R, 20}, "of many elements", func(x *G.Node) (*G.Node, error) { return G.Sparsemax(x) },
			func(x array) array { return x.sparsemax(1) }).drawn(draw)
	}
	logSumExp := of1(dims{4}, 0, func(x *G.Node) (*G.Node, error) { return G.LogSumExp(x, 0) },
		func(x array) array { return x.each(math.Exp).reduce(total).each(math.Log) })
	return []function{
		reduction("Sum", G.Sum, total),
		reduction("Mean", G.Mean, average),
		reduction("Max", G.Max, slices.Max).with("Equal maxima share the gradient.", tied),
		norm,
		{"KeepDims", "", []call{keep(dims{R, 4}, false, 1), keep(dims{R, 4}, true, 0), keep(dims{R, 2, 3, 4}, false, 3)}},
		{
			"LogSumExp", "Use the `Mean` of x - `LogSoftMax`(x) along the axis.",
			[]call{logSumExp.refusing("G.LogSumExp is wrong")},
		},
		alongAxis("SoftMax", G.SoftMax, array.softmax).
			with("Without an axis, a single-column matrix is treated as a vector.", column),
		alongAxis("LogSoftMax", G.LogSoftMax, func(x array, axis int) array { return x.softmax(axis).each(math.Log) }),
		alongAxis("Sparsemax", G.Sparsemax, array.sparsemax).
			with("", sparsemax(extreme), sparsemax(func(u float64) float64 { return u / 8 })),
	}
}

func shapeFunctions() []function {
	same := func(x array) array { return x }
	reshape := func(shape dims, to ...int) call {
		return of1(shape, to, func(x *G.Node) (*G.Node, error) { return G.Reshape(x, slices.Clone(to)) }, same)
	}
	transpose := func(shape dims, axes ...int) call {
		order := axes
		if axes == nil {
			order = []int{3, 2, 1, 0}[4-len(shape):]
		}
		return of1(shape, axes, func(x *G.Node) (*G.Node, error) { return G.Transpose(x, slices.Clone(axes)...) },
			func(x array) array { return x.permute(order...) })
	}
	type cut = []int // the arguments of G.S, or nil for the whole axis
	slice := func(shape dims, cuts ...cut) call {
		parts := make([]tensor.Slice, len(cuts))
		for i, c := range cuts {
			if c != nil {
				parts[i] = G.S(c[0], c[1:]...)
			}
		}
		return of1(shape, cuts, func(x *G.Node) (*G.Node, error) { return G.Slice(x, parts...) }, func(x array) array {
			for axis, c := range cuts {
				if c != nil {
					c = slices.Concat(c, []int{c[0] + 1, 1}[len(c)-1:])
					x = x.slice(axis, c[0], c[1], c[2])
				}
			}
			return x
		})
	}
	concat := func(axis int, shapes ...dims) call {
		return call{
			args: fmt.Sprint(axis), shapes: shapes, build: func(x G.Nodes) (*G.Node, error) { return G.Concat(axis, x...) },
			want: func(x []array) array { return join((axis+len(shapes[0]))%len(shapes[0]), x...) },
		}
	}
	unconcat := func(shape dims, axis, n int) call { // the last part minus the first
		size := shape[axis] / n
		return of1(shape, fmt.Sprint(axis, n), func(x *G.Node) (*G.Node, error) {
			parts, err := G.Unconcat(x, axis, n)
			if err != nil {
				return nil, err
			}
			return G.Sub(parts[n-1], parts[0])
		}, func(x array) array {
			return zip(x.slice(axis, (n-1)*size, n*size, 1), x.slice(axis, 0, size, 1), minus)
		})
	}
	byIndices := func(shape dims, axis int, indices ...int) call {
		return of1(shape, fmt.Sprint(indices, axis), func(x *G.Node) (*G.Node, error) {
			return G.ByIndices(x, constant(x.Graph(), "indices", slices.Clone(indices), len(indices)), axis)
		}, func(x array) array { return x.take(axis, indices...) })
	}
	at := func(shape dims, i ...int) call {
		return of1(shape, i, func(x *G.Node) (*G.Node, error) { return G.At(x, i...) },
			func(x array) array { return array{data: []float64{x.at(i...)}} })
	}
	sizeOf := func(shape dims, axis int) call {
		return of1(shape, axis, func(x *G.Node) (*G.Node, error) { return G.SizeOf(axis, x) },
			func(x array) array { return array{data: []float64{float64(x.shape[axis])}} })
	}
	diagonal := func(shape dims) call {
		build := func(x *G.Node) (*G.Node, error) { // with the type that it should have
			n := G.Must(G.DiagFlat(x))
			return nodeOf(n.Op(), typeFor(n), n.Shape(), x), nil
		}
		return of1(shape, "", build, func(x array) array {
			return tabulate(dims{len(x.data), len(x.data)},
				func(i []int) float64 { return indicator(i[0] == i[1]) * x.data[i[0]] })
		})
	}
	return []function{
		{"Reshape", "", []call{
			reshape(dims{R}, -1, 1), reshape(dims{R, 1}, -1), reshape(dims{R, 6}, -1, 2, 3), reshape(dims{R, 6}, -1, 2),
			reshape(dims{R, 2, 3}, -1, 3, 1, 2), reshape(dims{R, 2, 1, 3}, -1, 6), reshape(dims{}, 1, 1),
		}},
		{"Ravel", "", []call{
			of1(dims{R}, "", G.Ravel, same), of1(dims{R, 4}, "", G.Ravel, same),
			of1(dims{R, 2, 1, 3}, "", G.Ravel, same),
		}},
		{"Transpose", "", []call{
			transpose(dims{4}), transpose(dims{R, 4}), transpose(dims{R, 1}), transpose(dims{R, 2, 4}),
			transpose(dims{R, 2, 4}, 0, 2, 1),
			transpose(dims{R, 2, 4}, 1, 2, 0), transpose(dims{R, 1, 4}, 0, 2, 1), transpose(dims{R, 2, 3, 4}),
			transpose(dims{R, 2, 3, 4}, 0, 3, 1, 2), transpose(dims{R, 2, 1, 4}, 0, 2, 3, 1),
			transpose(dims{R, 2, 3, 4}, 2, 0, 3, 1),
		}},
		{"Slice", "Refused if the length is not a multiple of the step, because gorgonia drops an element. Use `op.Slice`.", []call{
			slice(dims{6}, cut{2}), slice(dims{6}, cut{1, 4}), slice(dims{6}, cut{0, 6, 2}), slice(dims{R, 6}, cut{0}),
			slice(dims{R, 6}, nil, cut{4}), slice(dims{R, 6}, nil, cut{1, 4}), slice(dims{R, 6}, nil, cut{2, 9}),
			slice(dims{R, 6}, nil, cut{0, 6, 3}), slice(dims{R, 1}, nil, cut{0}),
			slice(dims{R, 6}, cut{1, 3}, cut{1, 5, 2}).forSeveralRows(),
			slice(dims{R, 4, 3}, nil, cut{2}), slice(dims{R, 4, 3}, nil, cut{1}, cut{0, 2}),
			slice(dims{R, 1, 3}, nil, nil, cut{1}),
			slice(dims{R, 2, 4, 3}, nil, cut{1}, cut{0, 4, 2}, cut{2}), slice(dims{R, 2, 4, 3}, nil, nil, cut{1, 3}, cut{1, 3}),
			slice(dims{R, 5}, nil, cut{0, 5, 2}).refusing("G.Slice: gorgonia drops the last element"),
		}},
		{"Concat", "Axis -1 is refused, because gorgonia treats it as axis 0.", []call{
			concat(0, dims{2}, dims{3}), concat(0, dims{R, 4}, dims{2, 4}), concat(1, dims{R, 4}),
			concat(1, dims{R, 1}, dims{R, 1}),
			concat(1, dims{R, 2}, dims{R, 1}, dims{R, 3}), concat(1, dims{R, 1, 3}, dims{R, 2, 3}),
			concat(2, dims{R, 2, 1}, dims{R, 2, 3}),
			concat(1, dims{R, 2, 1, 3}, dims{R, 1, 1, 3}), concat(2, dims{R, 2, 1, 3}, dims{R, 2, 2, 3}),
			concat(3, dims{R, 2, 2, 1}, dims{R, 2, 2, 2}),
			concat(-1, dims{R, 2}, dims{R, 2}).refusing("G.Concat: gorgonia treats axis -1"),
		}},
		{"Unconcat", "", []call{
			unconcat(dims{6}, 0, 2), unconcat(dims{R, 6}, 1, 3), unconcat(dims{R, 3}, 1, 3), unconcat(dims{R, 4, 3}, 1, 2),
			unconcat(dims{R, 2, 1, 4}, 3, 2), unconcat(dims{512}, 0, 2),
		}},
		{"ByIndices", "gorgonia treats a negative axis as axis 0.", []call{
			byIndices(dims{4}, 0, 3, 0, 3), byIndices(dims{4, 3}, 0, 2, 0, 2), byIndices(dims{4, 3}, 0, 1),
			byIndices(dims{R, 4}, 1, 3, 1, 3),
			byIndices(dims{R, 4}, 1, 2), byIndices(dims{R, 4, 2}, 1, 3, 0), byIndices(dims{R, 2, 4}, 2, 1, 1, 0),
			byIndices(dims{R, 2, 3, 2}, 2, 2, 0, 2, 1), byIndices(dims{R, 2, 1, 3}, 3, 2, 0),
		}},
		{"At", "", []call{at(dims{4}, 2), at(dims{R, 4}, 0, 3), at(dims{2, 3, 4}, 1, 0, 2), at(dims{2, 1, 3, 2}, 1, 0, 2, 1)}},
		function{"SizeOf", "", []call{
			sizeOf(dims{4}, 0), sizeOf(dims{R, 4}, 1), sizeOf(dims{R, 2, 4}, 0),
			sizeOf(dims{R, 2, 1, 4}, 2),
		}}.withoutGradient(),
		{"DiagFlat", "gorgonia gives the result a type that it can't combine with other tensors.", []call{
			diagonal(dims{4}), diagonal(dims{2, 3}), diagonal(dims{2, 1, 2}), diagonal(dims{1, 2, 1, 2}),
		}},
	}
}

func imageFunctions() []function {
	one := [2]int{1, 1}
	conv2d, im2col := function{name: "Conv2d"}, function{name: "Im2Col"}
	for i, w := range []window{
		{[2]int{3, 3}, one, one, [4]int{1, 1, 1, 1}},
		{one, one, one, [4]int{}},
		{[2]int{2, 3}, [2]int{2, 1}, one, [4]int{0, 0, 2, 2}},
		{[2]int{2, 2}, [2]int{1, 3}, [2]int{3, 2}, [4]int{1, 1, 0, 0}},
		{[2]int{4, 5}, one, one, [4]int{}},
		{[2]int{1, 2}, [2]int{2, 2}, one, [4]int{2, 2, 3, 3}},
	} {
		channels, pad := 2-i%2, []int{w.pad[0], w.pad[2]}
		image := dims{R, channels, 4, 5}
		conv2d.calls = append(conv2d.calls, of2(image, dims{1 + i%3, channels, w.kernel[0], w.kernel[1]}, w,
			func(x, f *G.Node) (*G.Node, error) {
				return G.Conv2d(x, f, w.kernel[:], pad, w.stride[:], w.dilation[:])
			}, w.convolve))
		im2col.calls = append(im2col.calls, of1(image, w,
			func(x *G.Node) (*G.Node, error) { return G.Im2Col(x, w.kernel[:], pad, w.stride[:], w.dilation[:]) },
			func(x array) array { return w.patches(x, 0) }))
	}
	line := func(kernel, pad, stride, dilation int) window {
		return window{[2]int{1, kernel}, [2]int{1, stride}, [2]int{1, dilation}, [4]int{0, 0, pad, pad}}
	}
	conv1d := func(kernel, pad, stride, dilation int) call {
		return of2(dims{R, 2, 1, 7}, dims{3, 2, 1, kernel}, fmt.Sprint(kernel, pad, stride, dilation),
			func(x, f *G.Node) (*G.Node, error) { return G.Conv1d(x, f, kernel, pad, stride, dilation) },
			line(kernel, pad, stride, dilation).convolve)
	}
	largest := func(w window, x array) array { return w.pool(x, math.Inf(-1), slices.Max) }
	mean := func(w window, x array) array { return w.pool(x, 0, average) }
	type pooler = func(x *G.Node, kernel tensor.Shape, pad, stride []int) (*G.Node, error)
	pool := func(build pooler, want func(window, array) array, kernel, stride [2]int, pad ...int) call {
		w := window{kernel, stride, one, [4]int{pad[0], pad[0], pad[1], pad[1]}}
		if len(pad) == 4 {
			w.pad = [4]int(pad)
		}
		return of1(dims{R, 2, 4, 5}, fmt.Sprint(kernel, pad, stride),
			func(x *G.Node) (*G.Node, error) { return build(x, kernel[:], pad, stride[:]) },
			func(x array) array { return want(w, x) })
	}
	pools := func(name string, build pooler, want func(window, array) array) function {
		two := [2]int{2, 2}
		return function{name, "", []call{
			pool(build, want, two, two, 0, 0), pool(build, want, [2]int{3, 2}, [2]int{1, 2}, 1, 1),
			pool(build, want, [2]int{4, 5}, one, 0, 0),
			pool(build, want, [2]int{3, 3}, two, 2, 0), pool(build, want, two, one, 0, 1, 1, 0),
			pool(build, want, [2]int{3, 3}, two, 2, 1, 1, 1),
		}}
	}
	pool1d := func(build func(*G.Node, int, int, int) (*G.Node, error), want func(window, array) array, kernel, pad,
		stride int,
	) call {
		return of1(dims{R, 2, 1, 7}, fmt.Sprint(kernel, pad, stride),
			func(x *G.Node) (*G.Node, error) { return build(x, kernel, pad, stride) },
			func(x array) array { return want(line(kernel, pad, stride, 1), x) })
	}
	global := func(shape dims) call {
		return of1(shape, "", G.GlobalAveragePool2D, func(x array) array { return x.reduce(average, 2, 3) })
	}
	upsample := func(shape dims, scale int) call {
		return of1(shape, scale, func(x *G.Node) (*G.Node, error) { return G.Upsample2D(x, scale) }, func(x array) array {
			return tabulate(dims{x.shape[0], x.shape[1], scale * x.shape[2], scale * x.shape[3]},
				func(i []int) float64 { return x.at(i[0], i[1], i[2]/scale, i[3]/scale) })
		})
	}
	groupNorm := func(shape, affine dims, groups int) call {
		return call{
			args: fmt.Sprint(groups), shapes: []dims{shape, affine, affine},
			build: func(x G.Nodes) (*G.Node, error) { return G.GroupNorm(x[0], x[1], x[2], groups, shape[1], 0.01) },
			want: func(x []array) array {
				normal := x[0].as(x[0].shape[0], groups, elements(shape[1:])/groups).standardize(0.01, 2)
				return zip(zip(normal.as(x[0].shape...), x[1], times), x[2], plus)
			},
		}
	}
	return []function{
		conv2d,
		{"Conv1d", "", []call{conv1d(3, 1, 1, 1), conv1d(2, 0, 2, 3), conv1d(7, 0, 1, 1)}},
		im2col,
		pools("MaxPool2D", G.MaxPool2D, largest).
			with("Four padding values mean top, bottom, left, right. A window that holds only padding is refused.",
				pool(G.MaxPool2D, largest, one, one, 1, 1).refusing("G.MaxPool2D: a window lies entirely in the padding")),
		{"MaxPool1D", "", []call{
			pool1d(G.MaxPool1D, largest, 2, 0, 2), pool1d(G.MaxPool1D, largest, 3, 1, 1),
			pool1d(G.MaxPool1D, largest, 3, 2, 3),
		}},
		pools("AveragePool2D", G.AveragePool2D, mean).with("Padding counts as zeros."),
		{"AveragePool1D", "gorgonia builds a `MaxPool1D` instead. Use `AveragePool2D` with a kernel of 1 × k.", []call{
			pool1d(G.AveragePool1D, mean, 3, 1, 2).refusing("G.AveragePool1D computes a maximum"),
		}},
		{"GlobalAveragePool2D", "", []call{global(dims{R, 2, 3, 4}), global(dims{R, 1, 1, 3}), global(dims{R, 2, 1, 1})}},
		{"Upsample2D", "", []call{upsample(dims{R, 2, 2, 3}, 2), upsample(dims{R, 1, 1, 2}, 3), upsample(dims{R, 2, 2, 1}, 1)}},
		{"GroupNorm", "", []call{
			groupNorm(dims{R, 4, 2, 3}, dims{1, 4, 1, 1}, 2), groupNorm(dims{R, 2, 1, 3}, dims{1, 2, 1, 1}, 1),
			groupNorm(dims{R, 2, 4}, dims{1, 2, 1}, 2), groupNorm(dims{R, 6}, dims{1, 6}, 2),
		}},
	}
}

func trainingFunctions() []function {
	dropout := function{name: "Dropout", note: "The mask depends on the seed and the sample. Refused on a weight."}
	for _, shape := range []dims{{R, 24}, {R, 4, 6}, {R, 4, 1, 6}} { // large enough that gorgonia never drops all elements
		// Each element of d is 0 or x/0.75, so x + d·(d - x/0.75) is x whatever the mask.
		c := of1(shape, 0.25, func(x *G.Node) (*G.Node, error) {
			d, kept := G.Must(G.Dropout(x, 0.25)), G.Must(G.Div(x, G.NewConstant(float32(0.75))))
			return G.Add(x, G.Must(G.HadamardProd(d, G.Must(G.Sub(d, kept)))))
		}, func(x array) array { return x })
		c.evaluated = func(x []array) array { return x[0].each(func(x float64) float64 { return x + x*(x-x/0.75) }) }
		dropout.calls = append(dropout.calls, c)
	}
	norm := function{name: "BatchNorm", note: "Statistics are computed over the global batch."}
	for _, shape := range []dims{{R, 4}, {R, 1}, {R, 2, 3}, {R, 2, 2, 3}, {R, 2, 1, 1}} {
		const eps = 0.1
		affine := slices.Repeat(dims{1}, len(shape))
		affine[1] = shape[1]
		scaled := func(normal array, x []array) array { return zip(zip(normal, x[1], times), x[2], plus) }
		norm.calls = append(norm.calls, call{
			shapes: []dims{shape, affine, affine},
			build: func(x G.Nodes) (*G.Node, error) {
				y, _, _, _, err := G.BatchNorm(x[0], x[1], x[2], 0.1, eps)
				return y, err
			},
			want: func(x []array) array { return scaled(x[0].standardize(eps, []int{0, 2, 3}[:len(shape)-1]...), x) },
			evaluated: func(x []array) array { // by the initial statistics
				return scaled(x[0].each(func(x float64) float64 { return x / math.Sqrt(1+eps) }), x)
			},
		})
	}
	return []function{dropout, norm}
}

func otherFunctions() []function {
	must := G.Must
	ctc := func(sequences int, reduction G.Reduction, target ...int) call {
		return of1(dims{4, sequences, 3}, fmt.Sprint(target, reduction), func(x *G.Node) (*G.Node, error) {
			all := func(name string, values []int, shape ...int) *G.Node {
				return constant(x.Graph(), name, slices.Repeat(values, sequences), append(dims{sequences}, shape...)...)
			}
			targets := all("targets", target, len(target))
			return G.CTCLoss(must(G.LogSoftMax(x, 2)), targets, all("steps", []int{4}), all("lengths", []int{len(target)}),
				reduction)
		}, func(x array) array {
			var sum float64
			for s := range sequences {
				sum += ctcLoss(x.take(1, s).softmax(2).as(4, 3), target).data[0]
			}
			if reduction == G.ReductionMean {
				sum /= float64(len(target) * sequences)
			}
			return array{data: []float64{sum}}
		})
	}
	truncate := func(x *G.Node) (*G.Node, error) {
		return G.ConvType(must(G.ConvType(x, tensor.Float32, tensor.Int)), tensor.Int, tensor.Float32)
	}
	convert := elementwise("ConvType", truncate, math.Trunc, nil).withoutGradient().
		with("Integers and Booleans are held as float32; float64 is refused.",
			of2(dims{R, 4}, dims{R, 4}, "of Booleans", func(a, b *G.Node) (*G.Node, error) {
				return G.ConvType(must(G.Lt(a, b, false)), tensor.Bool, tensor.Float32)
			}, func(a, b array) array {
				return zip(a, b,
					func(a, b float64) float64 { return indicator(a < b) })
			}).withoutGradient(),
			of1(dims{R, 4}, "to float64", func(x *G.Node) (*G.Node, error) {
				return G.ConvType(must(G.ConvType(x, tensor.Float32, tensor.Float64)), tensor.Float64, tensor.Float32)
			}, func(x array) array { return x }).refusing("use float32"))
	random := func(name string, draw func(g *G.ExprGraph) *G.Node) function {
		c := of1(dims{4}, "", func(x *G.Node) (*G.Node, error) { return G.Add(x, draw(x.Graph())) }, nil)
		return function{
			name, "It is seeded from the clock, so runs would differ. Feed the values as an input.",
			[]call{c.refusing("G." + name)},
		}
	}
	identity := func(x array) array { return x }
	own := func(name string, build func(x *G.Node) (*G.Node, error)) function {
		f := function{name: name, note: "A custom operator. For an `op.Op`, use `graph.Apply`."}
		for _, s := range ranks {
			f.calls = append(f.calls, of1(s, "", build, identity))
		}
		return f
	}
	// gradientOf uses the gradient of Σ f(x)·w as a value.
	gradientOf := func(args string, f func(x *G.Node) (*G.Node, error), want func(x, w array) array) call {
		return of2(dims{2, 4}, dims{2, 4}, args, func(x, w *G.Node) (*G.Node, error) {
			x = ancestors(x)[0] // G.Grad wants a leaf
			grads, err := G.Grad(must(G.Sum(must(G.HadamardProd(must(f(x)), w)))), x)
			if err != nil {
				return nil, err
			}
			return grads[0], nil
		}, want)
	}
	tanhGradient := func(x, w array) array {
		return zip(x, w, func(x, w float64) float64 { return w / math.Pow(math.Cosh(x), 2) })
	}
	softmaxGradient := func(x, w array) array {
		p := x.softmax(1)
		return zip(p, zip(w, zip(p, w, times).reduce(total, 1), minus), times)
	}
	const asValue = "The result can be used as a value. It comes from gorgonia's rules, so the last column applies to it."
	return []function{
		{"CTCLoss", "One sequence per call, after `LogSoftMax`, with `ReductionSum`.", []call{
			ctc(1, G.ReductionSum, 1, 2), ctc(1, G.ReductionSum, 2, 2),
			ctc(1, G.ReductionMean, 2, 1).refusing("G.CTCLoss has a wrong gradient"),
			ctc(2, G.ReductionSum, 1, 2).refusing("G.CTCLoss adds up the rows"),
		}},
		{"YOLOv3", "It has no gradient. `Net.Outputs` may use it, and it then runs on gorgonia's code.", []call{
			of1(dims{1, 6, 2, 2}, "",
				func(x *G.Node) (*G.Node, error) { return G.YOLOv3(x, []float32{1, 2}, []int{0}, 8, 1, 0.5) }, nil).
				refusing("G.YOLOv3 has no gradient"),
		}},
		convert,
		random("UniformRandomNode", func(g *G.ExprGraph) *G.Node { return G.UniformRandomNode(g, tensor.Float32, 0, 1, 4) }),
		random("GaussianRandomNode", func(g *G.ExprGraph) *G.Node { return G.GaussianRandomNode(g, tensor.Float32, 0, 1, 4) }),
		random("BinomialRandomNode", func(g *G.ExprGraph) *G.Node { return G.BinomialRandomNode(g, tensor.Float32, 3, 0.5, 4) }),
		{"Set", "Use `Net.States` and `Net.Learn`.", []call{
			of2(dims{4}, dims{4}, "", func(a, b *G.Node) (*G.Node, error) { G.Set(a, b); return G.Neg(b) },
				nil).refusing("G.Set"),
		}},
		{"Grad", asValue, []call{
			gradientOf("of Tanh", G.Tanh, tanhGradient),
			gradientOf("of SoftMax", func(x *G.Node) (*G.Node, error) { return G.SoftMax(x) },
				softmaxGradient).refusing("no second derivative"),
		}},
		{"Backpropagate", "Like `Grad`.", []call{of2(dims{R, 4}, dims{R, 4}, "", func(x, w *G.Node) (*G.Node, error) {
			grads, err := G.Backpropagate(G.Nodes{must(G.Tanh(x))}, G.Nodes{w}, G.Nodes{x})
			if err != nil {
				return nil, err
			}
			return grads[0], nil
		}, tanhGradient)}},
		own("ApplyOp", func(x *G.Node) (*G.Node, error) { return G.ApplyOp(custom{"same"}, x) }),
		own("ApplyOpWithName", func(x *G.Node) (*G.Node, error) { return G.ApplyOpWithName(custom{"same"}, "named", x) }),
	}
}

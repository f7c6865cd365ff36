package program

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/op/optest"
)

// block is a transformer's block, rows × places × width, that normalises before attention
// and before two layers of which the first is hidden numbers wide.
type block struct {
	Builder
	program *Program
	step    Step
	x, y    Value
	given   Value
	params  []Value
	grads   []Value
	data    map[Value][]float32
	tape    []applied
}

type applied struct {
	op  op.Op
	in  []Value
	out Value
}

func newBlock(t testing.TB, rows, places, width, heads, hidden int) *block {
	b := &block{data: make(map[Value][]float32)}
	apply := func(o op.Op, in ...Value) Value {
		v, err := b.Apply(o, in...)
		if err != nil {
			t.Fatal(err)
		}
		b.tape = append(b.tape, applied{o, in, v})
		return v
	}
	external := func(name string, scale float32, shape ...int) Value {
		v := b.External(name, shape)
		b.data[v] = optest.Uniform(uint64(v), -scale, scale, shape...).Data
		return v
	}
	param := func(name string, scale float32, shape ...int) Value {
		v := external(name, scale, shape...)
		b.params = append(b.params, v)
		return v
	}
	linear := func(name string, x Value, in, out int) Value {
		w := param(name+".weight", float32(1/math.Sqrt(float64(in))), in, out)
		return apply(op.Linear{Bias: true}, x, w, param(name+".bias", 0.1, out))
	}
	norm := func(name string, x Value) Value {
		return apply(op.LayerNorm{}, x, param(name+".weight", 1, width), param(name+".bias", 0.1, width))
	}
	b.x = external("x", 1, rows, places, width)
	attention := apply(op.Attention{Heads: heads, Causal: true}, linear("qkv", norm("norm1", b.x), width, 3*width))
	x := apply(op.Add{}, b.x, linear("out", attention, width, width))
	inner := apply(op.GELU{}, linear("linear1", norm("norm2", x), width, hidden))
	b.y = apply(op.Add{}, x, linear("linear2", inner, hidden, width))

	b.given = external("given", 1, rows, places, width)
	b.backpropagate(t)
	b.Want(b.y)
	for _, v := range b.grads {
		b.Want(v)
	}
	var err error
	if b.program, err = b.Compile(); err != nil {
		t.Fatal(err)
	}
	if b.step, err = (CPU{}).Load(b.program); err != nil {
		t.Fatal(err)
	}
	for v, data := range b.data {
		b.step.Bind(v, data)
	}
	return b
}

// backpropagate goes back over what was applied.
func (b *block) backpropagate(t testing.TB) {
	grads := map[Value]Value{b.y: b.given}
	for _, a := range slices.Backward(b.tape) {
		of, err := b.Gradients(a.op, a.out, grads[a.out], a.in...)
		if err != nil {
			t.Fatal(err)
		}
		for i, v := range a.in {
			if sum, ok := grads[v]; ok {
				if of[i], err = b.Apply(op.Add{}, of[i], sum); err != nil {
					t.Fatal(err)
				}
			}
			grads[v] = of[i]
		}
	}
	for _, p := range b.params {
		b.grads = append(b.grads, grads[p])
	}
}

func (b *block) run(t testing.TB) {
	if err := b.step.Run(op.Draw{Train: true}, nil); err != nil {
		t.Fatal(err)
	}
}

// TestTransformerBlock moves all parameters a little along their gradients.
func TestTransformerBlock(t *testing.T) {
	b := newBlock(t, 2, 5, 8, 2, 16)
	at := func(h float32, grads [][]float32) (weighted float64) {
		for i, p := range b.params {
			for j := range b.data[p] {
				b.data[p][j] += h * grads[i][j]
			}
		}
		b.run(t)
		for i, y := range b.step.Read(b.y) {
			weighted += float64(y) * float64(b.data[b.given][i])
		}
		for i, p := range b.params {
			for j := range b.data[p] {
				b.data[p][j] -= h * grads[i][j]
			}
		}
		return weighted
	}
	b.run(t)
	var grads [][]float32
	squares := 0.0
	for _, g := range b.grads {
		grads = append(grads, slices.Clone(b.step.Read(g)))
		for _, v := range grads[len(grads)-1] {
			squares += float64(v) * float64(v)
		}
	}
	const h = 1e-4
	slope := (at(h, grads) - at(-h, grads)) / (2 * h)
	if !approx.Equal(slope, squares, 5e-3*squares) {
		t.Errorf("along the gradients the sum rises by %g, they say %g", slope, squares)
	}
	if n := testing.AllocsPerRun(3, func() { b.run(t) }); n > 0 {
		t.Errorf("a step allocates %v times", n)
	}
}

// BenchmarkTransformerBlock is forward and backward, and where the time goes. Beside it stands
// benchmarks/block/torch_block.py.
func BenchmarkTransformerBlock(bench *testing.B) {
	b := newBlock(bench, 64, 32, 128, 4, 512)
	b.run(bench)
	var times []float64
	for bench.Loop() {
		start := time.Now()
		b.run(bench)
		times = append(times, float64(time.Since(start).Microseconds())/1e3)
	}
	slices.Sort(times)
	bench.ReportMetric(times[len(times)/2], "median-ms")
	bench.ReportMetric(times[0], "fastest-ms")
	spent := make(map[string]time.Duration)
	s := b.step.(*step)
	for range 10 {
		for i := range b.program.Code {
			start := time.Now()
			b.program.Code[i].Op.Run(&s.calls[i])
			spent[fmt.Sprintf("%T", b.program.Code[i].Op)] += time.Since(start) / 10
		}
	}
	for name, d := range spent {
		bench.ReportMetric(float64(d.Microseconds()), name[3:]+"-µs")
	}
}

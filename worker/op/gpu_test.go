//go:build gpu

package op_test

import (
	"fmt"
	"math"
	"os"
	"runtime"
	"slices"
	"testing"
	"unsafe"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels/cuda"
	"github.com/gorun-ml/gorun/kernels/cuda/cudatest"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/op/optest"
)

// gpuChecker compares operators on a GPU with the CPU.
type gpuChecker struct {
	*testing.T
	device *cuda.Device
	stream *cuda.Stream
	draw   op.Draw
}

// tolerances holds the largest error for each rounding mode.
var tolerances = map[cuda.Rounding]float64{cuda.Exact: 1e-4, cuda.TF32: 5e-3, cuda.BFloat16: 4e-2}

func newGPUChecker(t *testing.T) *gpuChecker {
	library, _ := cudatest.Library(t, os.Getenv)
	runtime.LockOSThread()
	t.Cleanup(runtime.UnlockOSThread)
	g := &gpuChecker{T: t, draw: op.Draw{Train: true, Seed: 3, Epoch: 1, Samples: []int{7, 2}}}
	var err error
	g.device, err = cuda.Open(library, 0)
	g.must(err)
	t.Cleanup(func() { g.must(g.device.Close()) })
	g.stream, err = g.device.NewStream()
	g.must(err)
	t.Cleanup(func() { g.must(g.stream.Close()) })
	return g
}

func (g *gpuChecker) must(err error) {
	g.Helper()
	if err != nil {
		g.Fatal(err)
	}
}

func bytesOf[T any](x []T) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(&x[0])), len(x)*int(unsafe.Sizeof(x[0])))
}

func (g *gpuChecker) upload(data []byte) cuda.Pointer {
	p, err := g.device.Alloc(len(data))
	g.must(err)
	g.Cleanup(func() { g.must(g.device.Free(p)) })
	g.must(g.stream.Upload(p, data))
	g.must(g.stream.Synchronize())
	return p
}

func nans(n int) []float32 { return slices.Repeat([]float32{float32(math.NaN())}, n) }

// check compares the result of o and its gradients.
func (g *gpuChecker) check(o op.Op, in ...op.View) {
	g.Helper()
	var shapes []op.Shape
	operands := map[op.Ref]op.View{}
	for i, x := range in {
		shapes = append(shapes, x.Shape)
		operands[op.Ref(i)] = x
	}
	call, launch := op.Call{In: in, Work: new(op.Workspace), Draw: g.draw}, op.Launch{On: g.stream, Train: g.draw.Train}
	if saver, ok := o.(op.Saver); ok {
		call.Saved = nans(saver.Saved(shapes))
		launch.Saved = g.upload(bytesOf(call.Saved))
	}
	result := g.compare(o, call, launch)
	operands[op.Result], operands[op.Given] = result, optest.Normal(9, result.Shape...)
	for _, step := range o.Backward(shapes).Steps {
		call.In = nil
		for _, ref := range step.To {
			call.In = append(call.In, operands[ref])
		}
		g.compare(step.Op, call, launch)
	}
}

// compare runs o with call.In on both devices, and returns the GPU's result.
func (g *gpuChecker) compare(o op.Op, call op.Call, launch op.Launch) op.View {
	g.Helper()
	var shapes []op.Shape
	for _, x := range call.In {
		shapes = append(shapes, x.Shape)
		launch.In = append(launch.In, op.Place{Shape: x.Shape, At: g.upload(bytesOf(x.Data))})
	}
	shape, err := o.Shape(shapes)
	g.must(err)
	call.Out = op.View{Shape: shape, Data: nans(shape.Size())}
	o.Run(&call)
	if keyed, ok := o.(op.Keyed); ok {
		keys := make([]uint64, shape[0])
		keyed.Keys(g.draw, keys)
		launch.Keys = g.upload(bytesOf(keys))
	}
	got := nans(shape.Size())
	targets := []cuda.Pointer{g.upload(bytesOf(got))}
	if _, ok := o.(op.InPlace); ok {
		targets = append(targets, launch.In[0].At)
	}
	for i, at := range targets {
		launch.Out = op.Place{Shape: shape, At: at}
		g.must(o.(op.Launcher).Launch(&launch))
		g.must(g.stream.Download(bytesOf(got), at))
		g.must(g.stream.Synchronize())
		if d := approx.MaxRelDiff(got, call.Out.Data, 1); !(d <= tolerances[g.device.Rounding]) {
			g.Errorf("%s of %v, rounding %d, in place %t: differs from the CPU by %g", op.Name(o), shapes, g.device.Rounding, i > 0, d)
		}
	}
	return op.View{Shape: shape, Data: got}
}

// keyMask returns a padding mask. Row 0 has padding at both ends and in between, and row 1 has only padding.
func keyMask(rows, length int) op.View {
	mask := slices.Repeat([]float32{1}, rows*length)
	clear(mask[:length/2])
	mask[length-4] = 0
	clear(mask[length-2 : min(rows, 2)*length])
	return op.View{Shape: op.Shape{rows, length}, Data: mask}
}

func TestAttentionOnGPUMatchesCPU(t *testing.T) {
	drop := op.Dropout{P: 0.3, Layer: "a"}
	for name, c := range map[string]struct {
		op.Attention
		rows, length, size int
	}{
		"groups":      {op.Attention{Heads: 6, Groups: 2}, 2, 9, 5},
		"window":      {op.Attention{Heads: 1, Groups: 1, Causal: true, Window: 34}, 1, 131, 7},
		"window of 1": {op.Attention{Heads: 1, Groups: 1, Causal: true, Window: 1}, 1, 35, 3},
		"huge window": {op.Attention{Heads: 1, Groups: 1, Causal: true, Window: math.MaxInt}, 1, 5, 3},
		"mask":        {op.Attention{Heads: 1, Groups: 1, Masked: true}, 3, 67, 9},
		"dropout":     {op.Attention{Heads: 2, Groups: 2, Dropout: drop, First: 3}, 3, 37, 4}, // row 2 has no sample
		"all options": {op.Attention{Heads: 2, Groups: 1, Causal: true, Window: 21, Masked: true, Dropout: drop}, 1, 141, 33},
		"head of 100": {op.Attention{Heads: 2, Groups: 1, Masked: true, Dropout: drop}, 1, 35, 100},
		"head of 129": {op.Attention{Heads: 2, Groups: 2}, 2, 3, 129},
		"head of 256": {op.Attention{Heads: 1, Groups: 1, Causal: true}, 1, 33, 256},
		"head of 301": {op.Attention{Heads: 2, Groups: 1, Causal: true, Window: 9, Masked: true, Dropout: drop}, 1, 37, 301},
	} {
		in := []op.View{optest.Normal(1, c.rows, c.length, (c.Heads+2*c.Groups)*c.size)}
		if c.Masked {
			in = append(in, keyMask(c.rows, c.length))
		}
		for rounding := range tolerances {
			if c.size > 129 && rounding != cuda.Exact {
				continue // large heads use the same kernels in all modes
			}
			t.Run(fmt.Sprint(name, " rounding ", rounding), func(t *testing.T) {
				g := newGPUChecker(t)
				g.device.Rounding = rounding
				g.check(c.Attention, in...)
			})
		}
	}
	t.Run("evaluation", func(t *testing.T) {
		g := newGPUChecker(t)
		g.draw.Train = false
		g.check(op.Attention{Heads: 1, Dropout: drop}, optest.Normal(1, 2, 5, 9))
	})
}

func TestRotaryOnGPUMatchesCPU(t *testing.T) {
	g := newGPUChecker(t)
	for _, r := range []op.Rotary{
		{Heads: 1, Size: 2},
		{Heads: 3, Size: 70, Stretch: op.Stretch{Factor: 4}},
		{Heads: 2, Size: 128, Base: 500000, Stretch: op.Stretch{Factor: 8, Places: 8192, Low: 1, High: 4}},
	} {
		for _, r.Pairs = range []bool{false, true} {
			g.check(r, optest.Normal(1, 3, 7, r.Heads*r.Size+5), optest.Classes(2, 1<<17, 3, 7))
		}
	}
}

func TestSumBeforeOnGPUMatchesCPU(t *testing.T) {
	g := newGPUChecker(t)
	for _, shape := range []op.Shape{{1}, {3, 1001}, {7, 41, 5}} {
		g.check(op.SumBefore{}, optest.Normal(1, shape...)) // the gradient covers Reverse
	}
}

// packedWeight returns a random bfloat16 matrix with two elements in each float32.
func packedWeight(rows, columns int) op.View {
	x := optest.Uniform(4, -0.2, 0.2, rows, columns).Data
	packed := make([]float32, len(x)/2)
	for i := range packed {
		packed[i] = math.Float32frombits(math.Float32bits(x[2*i])>>16 | math.Float32bits(x[2*i+1])&^0xffff)
	}
	return op.View{Shape: op.Shape{rows, columns / 2}, Data: packed}
}

func TestBFloat16WeightsOnGPUMatchCPU(t *testing.T) {
	g := newGPUChecker(t)
	w := packedWeight(37, 70)
	g.check(op.Embedding{Half: true}, w, optest.Classes(1, 37, 3, 5))
	for g.device.Rounding = range tolerances {
		g.check(op.Linear{Half: true, Bias: true}, optest.Normal(1, 67, 37), w, optest.Normal(2, 70))
		g.check(op.Linear{Half: true, TransB: true}, optest.Normal(1, 3, 5, 70), w)
	}
}

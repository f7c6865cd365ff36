package op_test

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/internal/sys/parallel/paralleltest"
	"github.com/gorun-ml/gorun/worker/op"
)

// prepare returns a call of o whose result is filled with NaN. The last row is padding.
func prepare(t *testing.T, o op.Op, in []op.View, saved []float32) *op.Call {
	t.Helper()
	var shapes []op.Shape
	for _, v := range in {
		shapes = append(shapes, v.Shape)
	}
	shape, err := o.Shape(shapes)
	if err != nil {
		t.Fatal(err)
	}
	if s, ok := o.(op.Saver); ok {
		saved = make([]float32, s.Saved(shapes))
	}
	c := &op.Call{In: in, Saved: saved, Work: new(op.Workspace), Draw: op.Draw{Train: true, Seed: 7}}
	c.Out = op.View{Shape: shape, Data: slices.Repeat([]float32{float32(math.NaN())}, shape.Size())}
	if len(in[0].Shape) == 0 {
		return c
	}
	for i := range in[0].Shape[0] - 1 {
		c.Draw.Samples = append(c.Draw.Samples, 100+i)
	}
	return c
}

// forwardAndBackward runs o and the steps of its Backward, and returns their calls. The result serves as its own
// gradient.
func forwardAndBackward(t *testing.T, o op.Op, in []op.View) (ops []op.Op, calls []*op.Call) {
	t.Helper()
	forward := prepare(t, o, in, nil)
	o.Run(forward)
	ops, calls = []op.Op{o}, []*op.Call{forward}
	var shapes []op.Shape
	for _, v := range in {
		shapes = append(shapes, v.Shape)
	}
	for _, s := range o.Backward(shapes).Steps {
		var operands []op.View
		for _, r := range s.To {
			switch k, earlier := r.Step(); {
			case earlier:
				operands = append(operands, calls[1+k].Out)
			case r == op.Given || r == op.Result:
				operands = append(operands, forward.Out)
			default:
				operands = append(operands, in[r])
			}
		}
		c := prepare(t, s.Op, operands, forward.Saved)
		s.Op.Run(c)
		ops, calls = append(ops, s.Op), append(calls, c)
	}
	return ops, calls
}

func TestThreadsKeepBitsAndDoNotAllocate(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	uniform := func(shape ...int) op.View {
		v := op.View{Shape: shape, Data: make([]float32, op.Shape(shape).Size())}
		for i := range v.Data {
			v.Data[i] = r.Float32()
		}
		return v
	}
	whole := func(below float32, shape ...int) op.View {
		v := uniform(shape...)
		for i, x := range v.Data {
			v.Data[i] = float32(int(x * below))
		}
		return v
	}
	text, gain, images, channel := uniform(9, 70, 264), uniform(264), uniform(9, 37, 23, 23), uniform(37)
	mask := op.View{Shape: op.Shape{9}, Data: []float32{1, 1, 1, 0.5, 1, 1, 1, 1, 0}}
	for _, c := range []struct {
		op op.Op
		in []op.View
	}{
		{op.Attention{Heads: 4, Causal: true}, []op.View{text}},
		{op.Attention{Heads: 6, Groups: 3, Masked: true, Dropout: op.Dropout{P: 0.1, Layer: "a"}}, []op.View{text, whole(2, 9, 70)}},
		{op.LayerNorm{}, []op.View{text, gain, gain}},
		{op.RMSNorm{}, []op.View{text, gain}},
		{op.Softmax{}, []op.View{text}},
		{op.Dropout{P: 0.1, Layer: "d"}, []op.View{text}},
		{op.CrossEntropyIndex{}, []op.View{text, whole(264, 9, 70)}},
		{op.Transpose{Axes: op.DimsOf(2, 0, 1)}, []op.View{text}},
		{op.GELU{}, []op.View{text}},
		{op.Add{}, []op.View{text, gain}},
		{op.Linear{Bias: true}, []op.View{text, uniform(264, 37), channel}},
		{op.Product{TransB: true}, []op.View{text, text}},
		{op.Conv2D{Bias: true}, []op.View{images, uniform(37, 37, 1, 1), channel}},
		{op.MaxPool2D{Kernel: [2]int{3, 3}, Stride: [2]int{2, 2}}, []op.View{images}},
		{op.MaxPool2D{Kernel: [2]int{2, 2}}, []op.View{images}},
		{op.Pairwise{F: ">="}, []op.View{text, uniform(1)}},
		{op.Pairwise{F: "<"}, []op.View{text, uniform(9, 70, 264)}},
		{op.Pairwise{F: "-"}, []op.View{uniform(1), text}},
		{op.Pairwise{F: "/"}, []op.View{text, uniform(1)}},
		{op.Pairwise{F: "^"}, []op.View{uniform(9, 2000), uniform(9, 2000)}},
		{op.BatchMoments{}, []op.View{images, mask, channel}},
		{op.BatchNorm{ReLU: true}, []op.View{images, mask, uniform(3, 37), channel, channel, channel, channel}},
	} {
		var ops []op.Op
		var calls []*op.Call
		paralleltest.SameBits(t, op.Name(c.op), func() (all []float32) {
			ops, calls = forwardAndBackward(t, c.op, c.in)
			for _, call := range calls {
				all = append(all, call.Out.Data...)
			}
			return all
		})
		previous := parallel.SetThreads(2)
		for i, o := range ops {
			// A helper's scratch memory grows once. The mean, which is rounded down, hides that.
			if n := testing.AllocsPerRun(8, func() { o.Run(calls[i]) }); n > 0 {
				t.Errorf("%s allocates %v times per run on 2 threads", op.Name(o), n)
			}
		}
		parallel.SetThreads(previous)
	}
}

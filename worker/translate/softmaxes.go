package translate

import (
	"math"

	"github.com/gorun-ml/gorun/kernels/vec"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// softmaxes returns the translators of ONNX's Softmax and LogSoftmax operators.
func softmaxes() family {
	return family{
		"Softmax":    func(g *graph, n *onnx.Node) error { return g.distribution(n, g.softmax) },
		"LogSoftmax": func(g *graph, n *onnx.Node) error { return g.distribution(n, g.logSoftmax) },
	}
}

// distribution translates a Softmax, LogSoftmax or Hardmax node by applying f along the node's axis. Before opset
// 13, the axes from that one to the last are flattened and treated as one.
func (g *graph) distribution(n *onnx.Node, f func(v Value, a int) (Value, error)) error {
	v, err := g.in(n, 0)
	if err != nil {
		return err
	}
	if g.model.Set("") >= 13 {
		a, err := axis(integer(n, "axis", -1), len(v.Shape))
		if err != nil {
			return err
		}
		v, err = f(v, a)
		return g.result(n, v, err)
	}
	a, err := axis(integer(n, "axis", 1), len(v.Shape))
	if err != nil {
		return err
	}
	s := v.Shape
	if v, err = g.reshape(v, op.Shape{s[:a].Size(), s[a:].Size()}); err != nil {
		return err
	}
	if v, err = f(v, 1); err != nil {
		return err
	}
	v, err = g.reshape(v, s)
	return g.result(n, v, err)
}

// softmax returns the softmax of v along axis a. It computes in float32 for all types.
func (g *graph) softmax(v Value, a int) (Value, error) {
	t := v.Type
	v, err := g.cast(v, onnx.Float32)
	if err != nil {
		return v, err
	}
	if a == len(v.Shape)-1 {
		v, err = g.apply(op.Softmax{}, v)
	} else {
		v, err = g.apply(op.SoftmaxAlong{Axis: a}, v)
	}
	if err != nil {
		return v, err
	}
	return g.cast(v, t)
}

// logSoftmax returns the log-softmax of v along axis a. It subtracts the log-sum-exp, so that elements far below
// the maximum do not underflow.
func (g *graph) logSoftmax(v Value, a int) (Value, error) {
	t := v.Type
	h := Float
	if t != onnx.Float32 {
		h = Double
	}
	v, err := g.cast(v, map[Held]onnx.Type{Float: onnx.Float32, Double: onnx.Float64}[h])
	if err != nil {
		return v, err
	}
	if g.training && h == Float {
		return g.apply(op.SoftmaxAlong{Axis: a, Log: true}, v)
	}
	s := v.Shape
	run := func(c *op.Call) {
		lines(s, a, func(_, begin, step int) {
			logDistribution(numbers[float64](c.Out.Data), numbers[float64](c.In[0].Data), begin, step, s[a])
		})
	}
	if h == Float {
		run = func(c *op.Call) {
			x, out := c.In[0].Data, c.Out.Data
			if a == len(s)-1 {
				for ; len(x) > 0; x, out = x[s[a]:], out[s[a]:] {
					sum := vec.LogSumExp(x[:s[a]])
					for i, v := range x[:s[a]] {
						out[i] = v - sum
					}
				}
				return
			}
			lines(s, a, func(_, begin, step int) { logDistribution(out, x, begin, step, s[a]) })
		}
	}
	v, err = g.compute("log softmax", Value{Type: v.Type, Held: h, Shape: s}, [][]int{identity(len(s), a)}, run, v)
	if err != nil {
		return v, err
	}
	return g.cast(v, t)
}

func logDistribution[T float32 | float64](out, x []T, begin, step, size int) {
	top := begin
	for k := range size {
		if x[begin+k*step] > x[top] {
			top = begin + k*step
		}
	}
	sum := 0. // excludes the maximum
	for k := range size {
		if at := begin + k*step; at != top {
			sum += math.Exp(float64(x[at]) - float64(x[top]))
		}
	}
	for k := range size {
		out[begin+k*step] = T(float64(x[begin+k*step]) - float64(x[top]) - math.Log1p(sum))
	}
}

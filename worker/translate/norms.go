package translate

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// norms returns the translators of ONNX's normalization operators, such as LayerNormalization.
func norms() family {
	return family{
		"LayerNormalization":        layerNorm,
		"RMSNormalization":          rmsNorm,
		"BatchNormalization":        batchNorm,
		"InstanceNormalization":     instanceNorm,
		"GroupNormalization":        groupNorm,
		"MeanVarianceNormalization": meanVariance,
		"LpNormalization":           lpNorm,
		"LRN":                       localResponse,
	}
}

// moments returns the mean of x over axes, x minus that mean, and the variance. The reduced axes are kept.
func (g *graph) moments(x Value, axes []int) (mean, centred, variance Value, err error) {
	if mean, err = g.mean(x, axes, true); err != nil {
		return
	}
	if centred, err = combinations["-"](g, x, mean); err != nil {
		return
	}
	square, err := combinations["*"](g, centred, centred)
	if err == nil {
		variance, err = g.mean(square, axes, true)
	}
	return mean, centred, variance, err
}

// rate returns 1/√(variance + eps).
func (g *graph) rate(variance Value, eps float32) (Value, error) {
	of := func(v float64) float64 { return 1 / math.Sqrt(v+float64(eps)) }
	return g.each(variance, nil, curve{of, func(v float64) float64 { return -of(v) / (2 * (v + float64(eps))) }}, nil)
}

func layerNorm(g *graph, n *onnx.Node) error {
	in, err := g.operands(n, 2)
	if err != nil {
		return err
	}
	x, gain := in[0], in[1]
	a, err := axis(integer(n, "axis", -1), len(x.Shape))
	if err != nil {
		return err
	}
	eps := float(n, "epsilon", 1e-5)
	offset, err := g.cast(constantOf(onnx.Float32, op.Shape{1}, float32(0)), gain.Type)
	if err == nil && has(n, 2) {
		offset, err = g.in(n, 2)
	}
	if err != nil {
		return err
	}
	s, size := x.Shape, x.Shape[a:].Size()
	plain := x.Type == onnx.Float32 && !g.wants(n, 1) && !g.wants(n, 2) && gain.Shape.Size() == size && a > 0
	if plain && (!has(n, 2) || offset.Shape.Size() == size) {
		if !has(n, 2) {
			offset = constantOf(onnx.Float32, op.Shape{size}, make([]float32, size)...)
		}
		if x, err = g.reshape(x, append(s[:a:a], size)); err != nil {
			return err
		}
		if gain, err = g.reshape(gain, op.Shape{size}); err != nil {
			return err
		}
		if offset, err = g.reshape(offset, op.Shape{size}); err != nil {
			return err
		}
		v, err := g.apply(op.LayerNorm{Eps: eps}, x, gain, offset)
		if err == nil {
			v, err = g.reshape(v, s)
		}
		return g.result(n, v, err)
	}
	t := x.Type
	if x, err = g.cast(x, onnx.Float32); err != nil {
		return err
	}
	mean, v, variance, err := g.moments(x, identity(len(s))[a:])
	if err != nil {
		return err
	}
	rate, err := g.rate(variance, eps)
	if err == nil {
		v, err = combinations["*"](g, v, rate)
	}
	if err == nil {
		v, err = g.cast(v, t)
	}
	if err == nil {
		v, err = combinations["*"](g, v, gain)
	}
	if err == nil {
		v, err = combinations["+"](g, v, offset)
	}
	return errors.Join(err, g.name(n, 0, v), g.name(n, 1, mean), g.name(n, 2, rate))
}

func rmsNorm(g *graph, n *onnx.Node) error {
	in, err := g.operands(n, 2)
	if err != nil {
		return err
	}
	x := in[0]
	a, err := axis(integer(n, "axis", -1), len(x.Shape))
	if err != nil {
		return err
	}
	t := x.Type
	if x, err = g.cast(x, onnx.Float32); err != nil {
		return err
	}
	v, err := combinations["*"](g, x, x)
	if err == nil {
		v, err = g.mean(v, identity(len(x.Shape))[a:], true)
	}
	if err == nil {
		v, err = g.rate(v, float(n, "epsilon", 1e-5))
	}
	if err == nil {
		v, err = combinations["*"](g, x, v)
	}
	if err == nil {
		v, err = g.cast(v, t)
	}
	if err == nil {
		v, err = combinations["*"](g, v, in[1])
	}
	return g.result(n, v, err)
}

// batchNorm translates BatchNormalization in evaluation mode. It passes zeros for the mask and moments operands of
// op.BatchNorm, which evaluation does not use.
func batchNorm(g *graph, n *onnx.Node) error {
	if integer(n, "training_mode", 0) != 0 {
		return errors.New("training_mode is not supported")
	}
	in, err := g.operands(n, 5) // x, gain, offset, mean, variance
	if err != nil {
		return err
	}
	x := in[0]
	s := x.Shape
	if len(s) < 2 {
		return fmt.Errorf("an operand of shape %v: want rows × channels", s)
	}
	if g.training && x.Type == onnx.Float32 {
		return g.frozenNorm(n, in)
	}
	if x.Type != onnx.Float32 || len(s) > 4 {
		return g.normalized(n, in)
	}
	zeros := func(s ...int) Value {
		return constantOf(onnx.Float32, s, allocate[float32](s...)...)
	}
	in = append([]Value{x, zeros(s[0]), zeros(3, s[1])}, in[1:]...)
	o := op.BatchNorm{Eps: float(n, "epsilon", 1e-5)}
	if next := g.follower(n, "Relu"); next != nil {
		o.ReLU = true
		v, err := g.apply(o, in...)
		return g.absorb(n, next, v, err)
	}
	v, err := g.apply(o, in...)
	return g.result(n, v, err)
}

// frozenNorm is the differentiable form of batchNorm. It applies the running statistics as a per-channel scale and
// shift.
func (g *graph) frozenNorm(n *onnx.Node, in []Value) error {
	var shift Value
	v := in[0]
	scale, err := g.rate(in[4], float(n, "epsilon", 1e-5))
	if err == nil {
		scale, err = combinations["*"](g, scale, in[1])
	}
	if err == nil {
		shift, err = combinations["*"](g, scale, in[3])
	}
	if err == nil {
		shift, err = combinations["-"](g, in[2], shift)
	}
	if err == nil {
		v, err = g.perChannel("*", v, scale)
	}
	if err == nil {
		v, err = g.perChannel("+", v, shift)
	}
	return g.result(n, v, err)
}

// normalized translates BatchNormalization with element-wise operations, for the types and shapes that op.BatchNorm
// is not used for.
func (g *graph) normalized(n *onnx.Node, in []Value) error {
	v, err := g.perChannel("-", in[0], in[3])
	if err != nil {
		return err
	}
	rate, err := g.rate(in[4], float(n, "epsilon", 1e-5))
	for _, step := range []struct {
		f  string
		by Value
	}{{"*", rate}, {"*", in[1]}, {"+", in[2]}} {
		if err == nil {
			v, err = g.perChannel(step.f, v, step.by)
		}
	}
	return g.result(n, v, err)
}

func instanceNorm(g *graph, n *onnx.Node) error {
	in, err := g.operands(n, 3)
	if err != nil {
		return err
	}
	v, err := g.grouped(in[0], in[1], in[2], in[0].Shape[min(1, len(in[0].Shape)-1)], float(n, "epsilon", 1e-5))
	return g.result(n, v, err)
}

func groupNorm(g *graph, n *onnx.Node) error {
	in, err := g.operands(n, 3)
	if err != nil {
		return err
	}
	groups := integer(n, "num_groups", 1)
	gain, offset := in[1], in[2]
	// Before opset 21, there is one gain per group.
	if len(in[0].Shape) >= 2 && groups > 0 && gain.Shape.Size() == groups && groups < in[0].Shape[1] {
		each := in[0].Shape[1] / groups
		for _, v := range []*Value{&gain, &offset} {
			if *v, err = g.reshape(*v, op.Shape{groups, 1}); err != nil {
				return err
			}
			if *v, err = g.stretch(*v, op.Shape{groups, each}); err != nil {
				return err
			}
			if *v, err = g.reshape(*v, op.Shape{groups * each}); err != nil {
				return err
			}
		}
	}
	v, err := g.grouped(in[0], gain, offset, groups, float(n, "epsilon", 1e-5))
	return g.result(n, v, err)
}

// grouped implements group and instance normalization. It normalizes each group of channels of each sample, then
// applies the per-channel gain and offset.
func (g *graph) grouped(x, gain, offset Value, groups int, eps float32) (Value, error) {
	s := x.Shape
	if len(s) < 3 || groups < 1 || s[1]%groups != 0 {
		return x, fmt.Errorf("%d groups of %v: want batch × channels × spatial dimensions", groups, s)
	}
	v, err := g.reshape(x, op.Shape{s[0], groups, s[1:].Size() / groups})
	if err != nil {
		return v, err
	}
	_, v, variance, err := g.moments(v, []int{2})
	if err != nil {
		return v, err
	}
	rate, err := g.rate(variance, eps)
	if err == nil {
		v, err = combinations["*"](g, v, rate)
	}
	if err == nil {
		v, err = g.reshape(v, s)
	}
	if err == nil {
		v, err = g.perChannel("*", v, gain)
	}
	if err == nil {
		v, err = g.perChannel("+", v, offset)
	}
	return v, err
}

func meanVariance(g *graph, n *onnx.Node) error {
	x, err := g.in(n, 0)
	if err != nil {
		return err
	}
	list := integers(n, "axes")
	if list == nil {
		list = []int{0, 2, 3}
	}
	axes, err := axesOf(list, len(x.Shape))
	if err != nil {
		return err
	}
	_, v, variance, err := g.moments(x, axes)
	if err != nil {
		return err
	}
	eps := float64(float(n, "epsilon", 1e-9))
	deviation, err := g.each(variance, nil, curve{func(v float64) float64 { return math.Sqrt(v) + eps }, root.slope}, nil)
	if err == nil {
		v, err = combinations["/"](g, v, deviation)
	}
	return g.result(n, v, err)
}

func lpNorm(g *graph, n *onnx.Node) error {
	x, err := g.in(n, 0)
	if err != nil {
		return err
	}
	a, err := axis(integer(n, "axis", -1), len(x.Shape))
	if err != nil {
		return err
	}
	r := norm2
	if integer(n, "p", 2) == 1 {
		r = norm1
	}
	norm, err := g.reduce(x, []int{a}, true, r)
	if err == nil {
		norm, err = g.each(norm, nil, curve{ // replace a norm of 0 with 1, so that zeros stay zeros
			func(v float64) float64 { return either(v == 0, 1, v) }, func(v float64) float64 { return either(v == 0, 0, 1) },
		}, nil)
	}
	if err != nil {
		return err
	}
	v, err := combinations["/"](g, x, norm)
	return g.result(n, v, err)
}

// localResponse translates LRN, which normalizes by the sum of squares of the neighboring channels.
func localResponse(g *graph, n *onnx.Node) error {
	x, err := g.in(n, 0)
	if err != nil {
		return err
	}
	size := integer(n, "size", 1)
	if len(x.Shape) < 2 || size < 1 || x.Type != onnx.Float32 {
		return fmt.Errorf("size %d is not supported for an operand of shape %v and type %v", size, x.Shape, x.Type)
	}
	alpha, beta, bias := float64(float(n, "alpha", 1e-4)), float64(float(n, "beta", 0.75)), float64(float(n, "bias", 1))
	channels, inner := x.Shape[1], x.Shape[2:].Size()
	run := func(c *op.Call) {
		x, out := c.In[0].Data, c.Out.Data
		for i, v := range x {
			k, sum := i/inner%channels, 0.
			for other := max(0, k-(size-1)/2); other <= min(channels-1, k+size/2); other++ {
				y := float64(x[i+(other-k)*inner])
				sum += y * y
			}
			out[i] = float32(float64(v) / math.Pow(bias+alpha/float64(size)*sum, beta))
		}
	}
	back := only(func(c *op.Call) {
		given, x := c.In[0].Data, c.In[1].Data
		for i, v := range x {
			k, sum := i/inner%channels, 0.
			from, to := i+(max(0, k-(size-1)/2)-k)*inner, i+(min(channels-1, k+size/2)-k)*inner
			for at := from; at <= to; at += inner {
				sum += float64(x[at]) * float64(x[at])
			}
			base := bias + alpha/float64(size)*sum
			part := float64(given[i]) / math.Pow(base, beta)
			c.Out.Data[i] += float32(part)
			for at := from; at <= to; at += inner {
				c.Out.Data[at] -= float32(part * float64(v) * 2 * beta * alpha / float64(size) / base * float64(x[at]))
			}
		}
	}, 0)
	v, err := g.derive("local response", Value{Type: x.Type, Shape: slices.Clone(x.Shape)}, [][]int{identity(len(x.Shape), 1)}, run, back, x)
	return g.result(n, v, err)
}

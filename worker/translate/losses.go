package translate

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// losses returns the translators of ONNX's loss operators, which take class indices as targets.
func losses() family {
	return family{
		"NegativeLogLikelihoodLoss": func(g *graph, n *onnx.Node) error {
			x, err := g.in(n, 0)
			if err != nil {
				return err
			}
			v, err := g.likelihood(n, x)
			return g.result(n, v, err)
		},
		"SoftmaxCrossEntropyLoss": func(g *graph, n *onnx.Node) error {
			x, err := g.in(n, 0)
			if err != nil {
				return err
			}
			if len(x.Shape) < 2 {
				return fmt.Errorf("an operand of shape %v: want rows × classes", x.Shape)
			}
			t := x.Type // compute in float64, because float32 would round a small loss to 0
			if x, err = g.cast(x, onnx.Float64); err != nil {
				return err
			}
			if x, err = g.logSoftmax(x, 1); err != nil {
				return err
			}
			v, err := g.likelihood(n, x)
			if err == nil {
				v, err = g.cast(v, t)
			}
			if err == nil {
				x, err = g.cast(x, t)
			}
			return errors.Join(err, g.name(n, 0, v), g.name(n, 1, x))
		},
	}
}

// likelihood returns the negative log-likelihood of each target's class, times the class weight, reduced as n
// specifies. The log-probabilities x have shape batch × classes × ….
func (g *graph) likelihood(n *onnx.Node, x Value) (Value, error) {
	target, err := g.in(n, 1)
	if err != nil {
		return x, err
	}
	t, classes := x.Type, 0
	if len(x.Shape) >= 2 {
		classes = x.Shape[1]
	}
	if classes == 0 || !isInteger(target.Type) || !target.Shape.Equal(slices.Delete(slices.Clone(x.Shape), 1, 2)) {
		return x, fmt.Errorf("targets of %v and shape %v for %v: want integers, one per row and position", target.Type, target.Shape, x.Shape)
	}
	if target, err = g.as(target, Whole); err != nil {
		return x, err
	}
	weights := constantOf(onnx.Float64, op.Shape{classes}, slices.Repeat([]float64{1}, classes)...)
	if has(n, 2) {
		if weights, err = g.in(n, 2); err != nil {
			return x, err
		}
		if weights, err = g.cast(weights, onnx.Float64); err != nil {
			return x, err
		}
		if weights.Shape.Size() != classes {
			return x, fmt.Errorf("%d weights for %d classes", weights.Shape.Size(), classes)
		}
	}
	ignored, ignores := n.Attribute("ignore_index").(int64)
	lossWeights := Value{Type: onnx.Float64, Held: Double, Shape: target.Shape}
	weight, err := g.compute("class weights", lossWeights, [][]int{identity(len(target.Shape)), {free}}, func(c *op.Call) {
		out, weights := numbers[float64](c.Out.Data), numbers[float64](c.In[1].Data)
		for i, k := range numbers[int64](c.In[0].Data) {
			out[i] = 0
			if !ignores || k != ignored {
				out[i] = weights[op.Position(k, classes)]
			}
		}
	}, target, weights)
	if err != nil {
		return x, err
	}
	if x, err = g.cast(x, onnx.Float64); err != nil {
		return x, err
	}
	inner := x.Shape[2:].Size()
	ties := [][]int{identity(len(x.Shape), 1), identity(len(target.Shape)), identity(len(target.Shape))}
	for i := 2; i < len(x.Shape); i++ {
		ties[0][i] = i - 1
	}
	v, err := g.compute("likelihood", Value{Type: onnx.Float64, Held: Double, Shape: target.Shape}, ties, func(c *op.Call) {
		x, weight, out := numbers[float64](c.In[0].Data), numbers[float64](c.In[2].Data), numbers[float64](c.Out.Data)
		for i, k := range numbers[int64](c.In[1].Data) {
			out[i] = 0
			if !ignores || k != ignored {
				out[i] = -weight[i] * x[(i/inner*classes+op.Position(k, classes))*inner+i%inner]
			}
		}
	}, x, target, weight)
	if err != nil {
		return v, err
	}
	add := reduction{join: func(sum, x float64) float64 { return sum + x }}
	switch how := text(n, "reduction", "mean"); how {
	case "none":
		return g.cast(v, t)
	case "sum":
		v, err = g.reduce(v, identity(len(v.Shape)), false, add)
	case "mean":
		if v, err = g.reduce(v, identity(len(v.Shape)), false, add); err != nil {
			return v, err
		}
		if weight, err = g.reduce(weight, identity(len(weight.Shape)), false, add); err != nil {
			return v, err
		}
		v, err = combinations["/"](g, v, weight)
	default:
		err = fmt.Errorf("unknown reduction %s", how)
	}
	if err != nil {
		return v, err
	}
	return g.cast(v, t)
}

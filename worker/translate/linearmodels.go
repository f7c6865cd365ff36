package translate

import (
	"fmt"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// linearModels returns the translators of the ONNX-ML linear classifier and regressor, whose weights are attributes
// of the node.
func linearModels() family {
	return family{
		"ai.onnx.ml.LinearClassifier": func(g *graph, n *onnx.Node) error {
			l, err := g.labels(n)
			if err != nil {
				return err
			}
			transform, err := transformOf(n)
			if err != nil {
				return err
			}
			intercepts, _ := n.Attribute("intercepts").([]float32)
			sums, err := g.weighted(n, max(len(intercepts), 1))
			if err != nil {
				return err
			}
			if sums.Shape[1] == 1 {
				return g.classifyTwo(n, sums, l, transform)
			}
			if sums.Shape[1] != len(l.names) {
				return fmt.Errorf("%d sets of coefficients for %d classes", sums.Shape[1], len(l.names))
			}
			return g.classify(n, sums, l, len(l.names), func(sums []float64, scores []float32) int {
				class := best(sums)
				transform.of(sums)
				write(scores, sums)
				return class
			})
		},
		"ai.onnx.ml.LinearRegressor": func(g *graph, n *onnx.Node) error {
			transform, err := transformOf(n)
			if err != nil {
				return err
			}
			v, err := g.weighted(n, integer(n, "targets", 1))
			if err == nil && text(n, "post_transform", "NONE") != "NONE" {
				v, err = g.finish(v, nil, transform)
			}
			return g.result(n, v, err)
		},
	}
}

// classifyTwo translates a binary classifier that has a single decision value.
func (g *graph) classifyTwo(n *onnx.Node, sums Value, l labels, transform transform) error {
	if len(l.names) != 2 {
		return fmt.Errorf("one set of coefficients for %d classes", len(l.names))
	}
	return g.classify(n, sums, l, 2, func(sums []float64, scores []float32) int {
		write(scores, transform.second(sums[0], true))
		return truthOf(sums[0] > 0)
	})
}

// weights holds the coefficients w, with shape features × targets, and the intercepts b of a LinearClassifier or
// LinearRegressor node.
type weights struct{ w, b Value }

// weighted evaluates the linear model of node n. It returns input·coefficients + intercepts, with one column per
// target.
func (g *graph) weighted(n *onnx.Node, targets int) (Value, error) {
	x, err := g.table(n, 0)
	if err != nil {
		return x, err
	}
	of, err := once(g, n, func() (w weights, err error) {
		coefficients, _ := n.Attribute("coefficients").([]float32)
		intercepts, _ := n.Attribute("intercepts").([]float32)
		features := x.Shape[1]
		if targets < 1 || len(coefficients) != targets*features {
			return w, fmt.Errorf("%d coefficients for %d targets and rows of %d features", len(coefficients), targets, features)
		}
		if len(intercepts) != targets {
			intercepts = make([]float32, targets)
		}
		w.w = constantOf(onnx.Float32, op.Shape{targets, features}, coefficients...)
		w.b = constantOf(onnx.Float32, op.Shape{targets}, intercepts...)
		w.w, err = g.transpose(w.w, 1, 0)
		return w, err
	})
	if err != nil {
		return x, err
	}
	if x, err = g.cast(x, onnx.Float32); err != nil {
		return x, err
	}
	return g.apply(op.Linear{Bias: true}, x, of.w, of.b)
}

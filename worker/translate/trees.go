package translate

import (
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// trees returns the translators of the ONNX-ML decision tree ensemble operators.
func trees() family {
	return family{
		"ai.onnx.ml.TreeEnsembleClassifier": func(g *graph, n *onnx.Node) error {
			l, err := g.labels(n)
			if err != nil {
				return err
			}
			transform, err := transformOf(n)
			if err != nil {
				return err
			}
			sums, e, err := g.forest(n, len(l.names))
			if err != nil {
				return err
			}
			return g.classify(n, sums, l, len(l.names), e.decider(len(l.names), transform))
		},
		"ai.onnx.ml.TreeEnsembleRegressor": func(g *graph, n *onnx.Node) error { return g.regress(n, onnx.Float32) },
		"ai.onnx.ml.TreeEnsemble": func(g *graph, n *onnx.Node) error {
			x, err := g.in(n, 0)
			if err != nil {
				return err
			}
			return g.regress(n, x.Type)
		},
	}
}

// regress translates a tree regressor, whose result is the aggregated leaf weights.
func (g *graph) regress(n *onnx.Node, t onnx.Type) error {
	transform, err := transformOf(n)
	if err != nil {
		return err
	}
	sums, e, err := g.forest(n, integer(n, "n_targets", 1))
	if err != nil {
		return err
	}
	v, err := g.finish(sums, e.base, transform)
	if err == nil {
		v, err = g.cast(v, t)
	}
	return g.result(n, v, err)
}

// ensemble holds the decision trees of an ONNX tree ensemble operator, in either single or double precision.
type ensemble struct {
	single   *forest[float32]
	double   *forest[float64]
	base     []float64
	oneClass bool // all leaf weights are for the same class
	positive bool // no leaf weight is negative
	trees    int
}

// forest returns the aggregated leaf weights of n's trees for each row.
func (g *graph) forest(n *onnx.Node, targets int) (sums Value, e *ensemble, err error) {
	if targets < 1 {
		return sums, nil, fmt.Errorf("%d targets: want at least 1", targets)
	}
	x, err := g.table(n, 0)
	if err != nil {
		return sums, nil, err
	}
	if e, err = once(g, n, func() (*ensemble, error) { return g.ensemble(n, x.Type == onnx.Float64, targets) }); err != nil {
		return sums, nil, err
	}
	sums = Value{Type: onnx.Float32, Held: Float, Shape: op.Shape{x.Shape[0], targets}}
	width, features := x.Shape[1], 0
	var run func(c *op.Call)
	if e.double != nil {
		sums.Type, sums.Held = onnx.Float64, Double
		run = func(c *op.Call) { e.double.run(c, width, targets) }
		features = e.double.features
	} else {
		run = func(c *op.Call) { e.single.run(c, width, targets) }
		features = e.single.features
	}
	if features > width {
		return sums, nil, fmt.Errorf("the trees use feature %d, but the input has %d features", features-1, width)
	}
	if x, err = g.as(x, sums.Held); err != nil {
		return sums, nil, err
	}
	sums, err = g.compute("trees", sums, [][]int{{0, free}}, run, x)
	return sums, e, err
}

// ensemble builds the decision trees that the attributes of node n describe. It uses double precision if double is
// set or if the node stores float64 tensors.
func (g *graph) ensemble(n *onnx.Node, double bool, targets int) (*ensemble, error) {
	read := g.treeNodes
	if n.Op == "ai.onnx.ml.TreeEnsemble" {
		read = g.ensembleNodes
	}
	nodes, roots, err := read(n)
	if err != nil {
		return nil, err
	}
	join, err := aggregationOf(n)
	if err != nil {
		return nil, err
	}
	precise := slices.ContainsFunc(n.Attributes, func(a onnx.Attribute) bool {
		t, ok := a.Value.(onnx.Tensor)
		return ok && t.Type == onnx.Float64
	})
	e := &ensemble{positive: true, oneClass: true, trees: len(roots)}
	if e.base, err = g.attribute(n, "base_values"); err != nil {
		return nil, err
	}
	class := int32(-1)
	for _, b := range nodes {
		for _, v := range b.votes {
			e.positive = e.positive && v.weight >= 0
			e.oneClass = e.oneClass && (class < 0 || class == v.to)
			class = v.to
		}
	}
	if double || precise {
		e.double, err = newForest[float64](nodes, roots, targets, join)
	} else {
		e.single, err = newForest[float32](nodes, roots, targets, join)
	}
	return e, err
}

// aggregationOf returns n's aggregate_function, which is a name or, in a TreeEnsemble, a number.
func aggregationOf(n *onnx.Node) (aggregation, error) {
	names := []string{"AVERAGE", "SUM", "MIN", "MAX"}
	k := integer(n, "aggregate_function", slices.Index(names, text(n, "aggregate_function", "SUM")))
	if k < 0 || k >= len(names) {
		return 0, fmt.Errorf("aggregate_function %v: want one of %v", n.Attribute("aggregate_function"), names)
	}
	return aggregation(k), nil
}

// decider returns the function that picks a class from the per-class sums. A class that no tree voted for cannot
// win.
func (e *ensemble) decider(classes int, transform transform) decider {
	if classes == 2 {
		return e.binaryDecider(transform)
	}
	return func(sums []float64, scores []float32) int {
		class := -1
		for i, s := range sums {
			voted := !unvoted(s)
			if i < len(e.base) {
				sums[i], voted = s+e.base[i], true
			}
			if voted && (class < 0 || sums[i] > sums[class]) {
				class = i
			}
		}
		transform.of(sums)
		write(scores, sums)
		return max(class, 0)
	}
}

// binaryDecider returns the function that picks a class and computes the scores for a two-class tree ensemble. If
// the model has weights for only one class, that class's sum decides. The threshold is then 0.5 if no weight is
// negative, and 0 otherwise.
func (e *ensemble) binaryDecider(transform transform) decider {
	least := 0.
	if e.positive {
		least = 0.5
	}
	return func(sums []float64, scores []float32) int {
		one := unvoted(sums[1])
		for i, b := range e.base {
			if len(e.base) == 2 || one {
				sums[i] += b
			}
		}
		if one && len(e.base) < 2 {
			write(scores, transform.second(sums[0], e.positive))
			return truthOf(sums[0] > least)
		}
		class := best(sums)
		if e.oneClass && len(e.base) < 2 {
			class = truthOf(sums[1] > least)
		}
		transform.of(sums)
		write(scores, sums)
		return class
	}
}

package translate

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// labels holds the class labels of a model, as integers or string IDs.
type labels struct {
	names []int64
	of    onnx.Type
}

// labels returns n's class labels. The attribute's name varies by operator.
func (g *graph) labels(n *onnx.Node) (labels, error) {
	if list, _ := n.Attribute("classlabels_strings").([]string); len(list) > 0 {
		l := labels{of: onnx.String}
		for _, s := range list {
			l.names = append(l.names, g.constants.Text(s))
		}
		return l, nil
	}
	for _, name := range []string{"classlabels_int64s", "classlabels_ints"} {
		if list, _ := n.Attribute(name).([]int64); len(list) > 0 {
			return labels{names: list, of: onnx.Int64}, nil
		}
	}
	return labels{}, errors.New("the node has no classlabels")
}

// A decider converts a row's raw per-class sums to scores, and returns the index of the predicted class.
type decider func(sums []float64, scores []float32) (class int)

// classify sets both outputs of the classifier node n: each row's label, and the given number of scores per row.
// The last argument is the function that derives them from sums, the model's raw outputs.
func (g *graph) classify(n *onnx.Node, sums Value, l labels, scores int, of decider) error {
	rows, width := sums.Shape[0], sums.Shape[1]
	run := func(c *op.Call) {
		read, row := rowReader(c.In[0].Data, sums.Held, width), c.Work.Doubles(width)
		for r, out := 0, c.Out.Data; r < rows; r, out = r+1, out[1+scores:] {
			read(r, row)
			out[0] = float32(of(row, out[1:1+scores]))
		}
	}
	byRow := [][]int{{0, free}}
	both, err := g.compute("classify", Value{Type: onnx.Float32, Shape: op.Shape{rows, 1 + scores}}, byRow, run, sums)
	if err != nil {
		return err
	}
	name := func(c *op.Call) {
		for r, out := 0, numbers[int64](c.Out.Data); r < rows; r++ {
			out[r] = l.names[int(c.In[0].Data[r*(1+scores)])]
		}
	}
	label, err := g.compute("label", Value{Type: l.of, Held: Whole, Shape: op.Shape{rows}}, byRow, name, both)
	if err != nil {
		return err
	}
	score, err := g.slice(both, span{axis: 1, start: 1, step: 1, count: scores})
	if err != nil {
		return err
	}
	return errors.Join(g.name(n, 0, label), g.name(n, 1, score))
}

// finish computes a regressor's output from its raw sums. It adds a base value to each column, and applies the
// post_transform to each row.
func (g *graph) finish(sums Value, base []float64, transform transform) (Value, error) {
	rows, width := sums.Shape[0], sums.Shape[1]
	if len(base) > 0 && len(base) != width {
		return sums, fmt.Errorf("%d base values for %d targets", len(base), width)
	}
	run := func(c *op.Call) {
		read, row := rowReader(c.In[0].Data, sums.Held, width), c.Work.Doubles(width)
		for r := range rows {
			read(r, row)
			for i, b := range base {
				row[i] += b
			}
			if width > 1 || transform.name == "PROBIT" { // a single sum is not transformed, as in ONNX Runtime
				transform.of(row)
			}
			if sums.Held == Double {
				copy(numbers[float64](c.Out.Data)[r*width:], row)
			} else {
				write(c.Out.Data[r*width:][:width], row)
			}
		}
	}
	return g.compute("finish", Value{Type: sums.Type, Held: sums.Held, Shape: sums.Shape}, [][]int{{0, free}}, run, sums)
}

// rowReader returns a function that reads row r, of width elements, as float64.
func rowReader(data []float32, h Held, width int) func(r int, to []float64) {
	if h == Double {
		return func(r int, to []float64) { copy(to, numbers[float64](data)[r*width:][:width]) }
	}
	return func(r int, to []float64) {
		for i, v := range data[r*width:][:width] {
			to[i] = float64(v)
		}
	}
}

// A transform is the post_transform of an ONNX-ML classifier or regressor, such as a softmax. It is applied to each
// row's scores.
type transform struct {
	name string
	of   func(scores []float64)
}

var transforms = []transform{ // in the order in which TreeEnsemble numbers them
	{"NONE", func([]float64) {}},
	{"SOFTMAX", func(scores []float64) { normalizeScores(scores, func(float64) bool { return false }) }},
	{"LOGISTIC", func(scores []float64) {
		for i, x := range scores {
			scores[i] = sigmoid(x)
		}
	}},
	// A score of 0 stays 0.
	{"SOFTMAX_ZERO", func(scores []float64) { normalizeScores(scores, func(x float64) bool { return math.Abs(x) <= 1e-7 }) }},
	{"PROBIT", func(scores []float64) {
		for i, x := range scores {
			scores[i] = probit(x)
		}
	}},
}

// transformOf returns n's post_transform.
func transformOf(n *onnx.Node) (transform, error) {
	name := text(n, "post_transform", "NONE")
	k := integer(n, "post_transform", slices.IndexFunc(transforms, func(t transform) bool { return t.name == name }))
	if k < 0 || k >= len(transforms) {
		return transform{}, fmt.Errorf("post_transform %v is not supported", n.Attribute("post_transform"))
	}
	return transforms[k], nil
}

// second returns the scores of both classes for a binary classifier that computes only one raw score, sum. If
// probable is true, that score is a probability. As in ONNX Runtime, transforms other than LOGISTIC are ignored for
// such a classifier.
func (t transform) second(sum float64, probable bool) []float64 {
	switch {
	case t.name == "LOGISTIC":
		return []float64{sigmoid(-sum), sigmoid(sum)}
	case probable:
		return []float64{1 - sum, sum}
	}
	return []float64{-sum, sum}
}

// probit is the inverse normal CDF as ONNX approximates it, following S. Winitzki, "A handy approximation for the
// error function and its inverse".
func probit(p float64) float64 {
	const a = 0.147
	x := 2*p - 1
	l := math.Log((1 - x) * (1 + x))
	v := 2/(3.14159*a) + l/2
	return math.Copysign(math.Sqrt2*math.Sqrt(-v+math.Sqrt(v*v-l/a)), x)
}

// normalizeScores applies a softmax to scores in place. Scores for which the function out returns true are not
// exponentiated, so that a 0 stays 0 in SOFTMAX_ZERO.
func normalizeScores(scores []float64, out func(x float64) bool) {
	most := math.Inf(-1)
	for _, x := range scores {
		most = max(most, x)
	}
	sum := 0.
	for i, x := range scores {
		if out(x) {
			scores[i] = x * math.Exp(-most)
		} else {
			scores[i] = math.Exp(x - most)
		}
		sum += scores[i]
	}
	for i := range scores {
		scores[i] /= sum
	}
}

// best returns the index of the first maximum of scores.
func best(scores []float64) int {
	at := 0
	for i, x := range scores {
		if x > scores[at] {
			at = i
		}
	}
	return at
}

func write(to []float32, scores []float64) {
	for i := range to {
		to[i] = float32(scores[i])
	}
}

func truthOf(is bool) int { return int(truth(is)) }

package translate

import (
	"errors"
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// vectorMachines returns the translators of the ONNX-ML support vector machine (SVM) operators.
func vectorMachines() family {
	return family{
		"ai.onnx.ml.SVMClassifier": svmClassifier,
		"ai.onnx.ml.SVMRegressor":  svmRegressor,
	}
}

// A similarity is an SVM kernel function of an input row and a support vector.
type similarity func(row []float64, vector []float32) float64

func similarityOf(n *onnx.Node) (similarity, error) {
	gamma, shift, degree := 0., 0., 0.
	if p, _ := n.Attribute("kernel_params").([]float32); len(p) >= 3 {
		gamma, shift, degree = float64(p[0]), float64(p[1]), float64(p[2])
	}
	switch kind := text(n, "kernel_type", "LINEAR"); kind {
	case "LINEAR":
		return dot, nil
	case "POLY":
		return func(row []float64, vector []float32) float64 { return math.Pow(gamma*dot(row, vector)+shift, degree) }, nil
	case "SIGMOID":
		return func(row []float64, vector []float32) float64 { return math.Tanh(gamma*dot(row, vector) + shift) }, nil
	case "RBF":
		return func(row []float64, vector []float32) float64 {
			sum := 0.
			for i, v := range vector {
				d := row[i] - float64(v)
				sum += d * d
			}
			return math.Exp(-gamma * sum)
		}, nil
	default:
		return nil, fmt.Errorf("the kernel %s is not supported", kind)
	}
}

func dot(row []float64, vector []float32) (sum float64) {
	for i, v := range vector {
		sum += row[i] * float64(v)
	}
	return sum
}

// kernelSums evaluates the SVM kernel function (like) for each input row and each of the count support vectors. It
// calls f to turn a row's kernel values into that row's outputs. The argument sums is the number of outputs per
// row.
func (g *graph) kernelSums(n *onnx.Node, vectors []float32, like similarity, count, sums int, f func(like, sums []float64)) (Value, error) {
	x, err := g.table(n, 0)
	if err != nil {
		return x, err
	}
	width := x.Shape[1]
	if len(vectors) != count*width {
		return x, fmt.Errorf("%d elements for %d support vectors and rows of %d features", len(vectors), count, width)
	}
	if x, err = g.as(x, Double); err != nil {
		return x, err
	}
	run := func(c *op.Call) {
		to := c.Work.Doubles(count + sums)
		for r, out := 0, c.Out.Data; len(out) > 0; r, out = r+1, out[sums:] {
			row := numbers[float64](c.In[0].Data)[r*width:][:width]
			for i := range count {
				to[i] = like(row, vectors[i*width:][:width])
			}
			f(to[:count], to[count:])
			write(out[:sums], to[count:])
		}
	}
	return g.compute("compare", Value{Type: onnx.Float32, Shape: op.Shape{x.Shape[0], sums}}, [][]int{{0, free}}, run, x)
}

func svmRegressor(g *graph, n *onnx.Node) error {
	coefficients, _ := n.Attribute("coefficients").([]float32)
	rho, _ := n.Attribute("rho").([]float32)
	if len(rho) == 0 || len(coefficients) == 0 {
		return errors.New("the attribute coefficients or rho is missing")
	}
	like, err := similarityOf(n)
	if err != nil {
		return err
	}
	vectors, _ := n.Attribute("support_vectors").([]float32)
	count := integer(n, "n_supports", 0)
	if count == 0 { // treat a linear model as a single support vector
		vectors, like, count, coefficients = coefficients, dot, 1, []float32{1}
	}
	if len(coefficients) != count {
		return fmt.Errorf("%d coefficients for %d support vectors", len(coefficients), count)
	}
	outlier := integer(n, "one_class", 0) != 0
	v, err := g.kernelSums(n, vectors, like, count, 1, func(like, sums []float64) {
		sums[0] = dot(like, coefficients) + float64(rho[0])
		if outlier {
			sums[0] = 2*float64(truth(sums[0] > 0)) - 1
		}
	})
	return g.result(n, v, err)
}

// svmClassifier translates SVMClassifier. It compares every pair of classes (one-vs-one), and picks the class with
// the most wins.
func svmClassifier(g *graph, n *onnx.Node) error {
	l, err := g.labels(n)
	if err != nil {
		return err
	}
	transform, err := transformOf(n)
	if err != nil {
		return err
	}
	d, err := oneVsOneOf(n, len(l.names))
	if err != nil {
		return err
	}
	like, err := similarityOf(n)
	if err != nil {
		return err
	}
	vectors, _ := n.Attribute("support_vectors").([]float32)
	sums, err := g.kernelSums(n, vectors, like, d.count, d.pairs, d.sums)
	if err != nil {
		return err
	}
	columns := len(l.names)
	if d.a == nil && columns > 2 {
		columns = d.pairs
	}
	return g.classify(n, sums, l, columns, func(sums []float64, scores []float32) int {
		class := d.winner(sums)
		switch {
		case d.a != nil:
			sums = d.probabilities(sums)
			transform.of(sums)
		case columns == 2:
			sums = transform.second(sums[0], transform.name != "NONE")
		default:
			transform.of(sums)
		}
		write(scores, sums)
		return class
	})
}

// oneVsOne holds the pairwise decision functions of an SVM classifier.
type oneVsOne struct {
	classes, pairs, count int
	begin                 []int // index of each class's first support vector, followed by the total count
	coefficients          []float32
	rho, a, b             []float32 // indexed by pair of classes
}

func oneVsOneOf(n *onnx.Node, classes int) (*oneVsOne, error) {
	d := &oneVsOne{classes: classes, pairs: classes * (classes - 1) / 2, begin: make([]int, 1, classes+1)}
	d.coefficients, _ = n.Attribute("coefficients").([]float32)
	d.rho, _ = n.Attribute("rho").([]float32)
	d.a, _ = n.Attribute("prob_a").([]float32)
	d.b, _ = n.Attribute("prob_b").([]float32)
	for _, k := range integers(n, "vectors_per_class") {
		if k < 0 || k > len(d.coefficients) {
			return nil, fmt.Errorf("invalid vectors_per_class entry %d", k)
		}
		d.count += k
		d.begin = append(d.begin, d.count)
	}
	switch {
	case d.count == 0:
		return nil, errors.New("a classifier without support vectors is not supported: export it as a linear one")
	case classes < 2 || len(d.begin) != classes+1:
		return nil, fmt.Errorf("there are support vectors for %d classes, want %d", len(d.begin)-1, classes)
	case len(d.coefficients) != (classes-1)*d.count || len(d.rho) != d.pairs:
		return nil, fmt.Errorf("%d coefficients and %d constants for %d support vectors of %d classes", len(d.coefficients), len(d.rho), d.count, classes)
	case len(d.a) != len(d.b) || d.a != nil && len(d.a) != d.pairs:
		return nil, fmt.Errorf("%d and %d probability coefficients for %d pairs of classes", len(d.a), len(d.b), d.pairs)
	}
	return d, nil
}

// sums computes the decision value of each pair of classes from a row's kernel values (like). A value is positive
// if the pair's first class wins. As in libsvm, row k of the coefficients holds each support vector's weight
// against the k-th class other than its own.
func (d *oneVsOne) sums(like, sums []float64) {
	at := 0
	for i := range d.classes {
		for j := i + 1; j < d.classes; j++ {
			sum := dot(like[d.begin[i]:d.begin[i+1]], d.coefficients[(j-1)*d.count+d.begin[i]:][:d.begin[i+1]-d.begin[i]])
			sum += dot(like[d.begin[j]:d.begin[j+1]], d.coefficients[i*d.count+d.begin[j]:][:d.begin[j+1]-d.begin[j]])
			sums[at] = sum + float64(d.rho[at])
			at++
		}
	}
}

func (d *oneVsOne) winner(sums []float64) int {
	wins, at := make([]float64, d.classes), 0
	for i := range d.classes {
		for j := i + 1; j < d.classes; j++ {
			if sums[at] > 0 {
				wins[i]++
			} else {
				wins[j]++
			}
			at++
		}
	}
	return best(wins)
}

// probabilities estimates class probabilities from the pairwise decision values. It uses the second method of Wu,
// Lin and Weng, "Probability estimates for multi-class classification by pairwise coupling".
func (d *oneVsOne) probabilities(sums []float64) []float64 {
	k := d.classes
	r := make([][]float64, k) // r[i][j] is the probability that class i beats class j
	for i := range r {
		r[i] = make([]float64, k)
	}
	at := 0
	for i := range k {
		for j := i + 1; j < k; j++ {
			p := sigmoid(-(sums[at]*float64(d.a[at]) + float64(d.b[at])))
			r[i][j] = min(max(p, 1e-7), 1-1e-7)
			r[j][i] = 1 - r[i][j]
			at++
		}
	}
	p, q := make([]float64, k), make([][]float64, k)
	for i := range q {
		p[i], q[i] = 1/float64(k), make([]float64, k)
		for j := range k {
			if j != i {
				q[i][i] += r[j][i] * r[j][i]
				q[i][j] = -r[j][i] * r[i][j]
			}
		}
	}
	product := make([]float64, k)
	for range 100 {
		total := 0.
		for i := range k {
			product[i] = 0
			for j := range k {
				product[i] += q[i][j] * p[j]
			}
			total += p[i] * product[i]
		}
		worst := 0.
		for _, v := range product {
			worst = max(worst, math.Abs(v-total))
		}
		if worst < 0.005/float64(k) {
			break
		}
		for i := range k {
			step := (total - product[i]) / q[i][i]
			p[i] += step
			total = (total + step*(step*q[i][i]+2*product[i])) / (1 + step) / (1 + step)
			for j := range k {
				product[j] = (product[j] + step*q[i][j]) / (1 + step)
				p[j] /= 1 + step
			}
		}
	}
	return p
}

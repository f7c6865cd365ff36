package translate

import (
	"errors"
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// features returns the translators of the ONNX-ML preprocessing operators for tabular data, such as Scaler and
// Imputer.
func features() family {
	return family{
		"ai.onnx.ml.Scaler":                scaler,
		"ai.onnx.ml.Normalizer":            normalizer,
		"ai.onnx.ml.Imputer":               imputer,
		"ai.onnx.ml.Binarizer":             binarizer,
		"ai.onnx.ml.ArrayFeatureExtractor": extractor,
		"ai.onnx.ml.FeatureVectorizer":     vectorizer,
	}
}

// column is a per-column transformation of tabular data: it maps an element and its column index to a new value.
type column[From, To number] func(x From, column int) To

// columns returns a kernel that applies f to each element of a table with width columns.
func columns[From, To number](width int, f column[From, To]) func(c *op.Call) {
	return func(c *op.Call) {
		x, out := numbers[From](c.In[0].Data), numbers[To](c.Out.Data)
		for ; len(out) > 0; x, out = x[width:], out[width:] {
			for i := range out[:width] {
				out[i] = f(x[i], i)
			}
		}
	}
}

// widthOf returns the number of columns of a table, which is its last dimension.
func widthOf(v Value) (int, error) {
	if len(v.Shape) == 0 || !floating(v.Type) && !isInteger(v.Type) {
		return 0, fmt.Errorf("an operand of %v of shape %v: want a table of numbers", v.Type, v.Shape)
	}
	return v.Shape[len(v.Shape)-1], nil
}

// spread expands the values of the named attribute to one per column. The list must have either width entries, or a
// single entry for all columns.
func spread[T number](name string, list []T, width int) ([]T, error) {
	switch len(list) {
	case width:
		return list, nil
	case 1:
		out := make([]T, width)
		for i := range out {
			out[i] = list[0]
		}
		return out, nil
	}
	return nil, fmt.Errorf("%s has %d values for %d columns", name, len(list), width)
}

// scaler translates Scaler, which computes (x - offset) · scale for each column.
func scaler(g *graph, n *onnx.Node) error {
	x, err := g.in(n, 0)
	if err != nil {
		return err
	}
	width, err := widthOf(x)
	if err != nil {
		return err
	}
	offset, _ := n.Attribute("offset").([]float32)
	if offset, err = spread("offset", offset, width); err != nil {
		return err
	}
	scale, _ := n.Attribute("scale").([]float32)
	if scale, err = spread("scale", scale, width); err != nil {
		return err
	}
	run := columns(width, func(x float32, i int) float32 { return (x - offset[i]) * scale[i] })
	if x.Type != onnx.Float32 {
		if x, err = g.as(x, Double); err != nil {
			return err
		}
		run = columns(width, func(x float64, i int) float32 { return float32((x - float64(offset[i])) * float64(scale[i])) })
	}
	v, err := g.mapped(x, "scale", onnx.Float32, run, Float)
	return g.result(n, v, err)
}

// normalizer translates Normalizer, which divides each row by its norm, unless the norm is 0.
func normalizer(g *graph, n *onnx.Node) error {
	x, err := g.in(n, 0)
	if err != nil {
		return err
	}
	width, err := widthOf(x)
	if err != nil {
		return err
	}
	norms := map[string]func(row []float64) float64{
		"MAX": func(row []float64) float64 {
			most := math.Inf(-1)
			for _, v := range row {
				if v > most { // false for NaN
					most = v
				}
			}
			return most
		},
		"L1": func(row []float64) (sum float64) {
			for _, v := range row {
				sum += math.Abs(v)
			}
			return sum
		},
		"L2": func(row []float64) (sum float64) {
			for _, v := range row {
				sum += v * v
			}
			return math.Sqrt(sum)
		},
	}
	norm := norms[text(n, "norm", "MAX")]
	if norm == nil {
		return fmt.Errorf("the norm %s is not supported", text(n, "norm", "MAX"))
	}
	if x, err = g.as(x, Double); err != nil {
		return err
	}
	run := func(c *op.Call) {
		x, out := numbers[float64](c.In[0].Data), c.Out.Data
		for ; len(out) > 0; x, out = x[width:], out[width:] {
			by := norm(x[:width])
			if by == 0 {
				by = 1
			}
			for i, v := range x[:width] {
				out[i] = float32(v / by)
			}
		}
	}
	ties := [][]int{identity(len(x.Shape), len(x.Shape)-1)}
	v, err := g.compute("normalize", Value{Type: onnx.Float32, Shape: x.Shape}, ties, run, x)
	return g.result(n, v, err)
}

// imputer translates Imputer, which replaces missing values with a per-column value.
func imputer(g *graph, n *onnx.Node) error {
	x, err := g.in(n, 0)
	if err != nil {
		return err
	}
	width, err := widthOf(x)
	if err != nil {
		return err
	}
	var run func(c *op.Call)
	if isInteger(x.Type) {
		if x, err = g.as(x, Whole); err != nil {
			return err
		}
		values, _ := n.Attribute("imputed_value_int64s").([]int64)
		run, err = imputed("imputed_value_int64s", values, int64(integer(n, "replaced_value_int64", 0)), width)
	} else {
		values, _ := n.Attribute("imputed_value_floats").([]float32)
		missing := float(n, "replaced_value_float", 0)
		run, err = imputed("imputed_value_floats", values, missing, width)
		if x.Held == Double {
			wide, _ := g.attribute(n, "imputed_value_floats")
			run, err = imputed("imputed_value_floats", wide, float64(missing), width)
		}
	}
	if err != nil {
		return err
	}
	v, err := g.mapped(x, "impute", x.Type, run, x.Held)
	return g.result(n, v, err)
}

func imputed[T number](name string, values []T, missing T, width int) (func(c *op.Call), error) {
	values, err := spread(name, values, width)
	return columns(width, func(x T, i int) T {
		if x == missing || x != x && missing != missing {
			return values[i]
		}
		return x
	}), err
}

// binarizer translates Binarizer, which returns 1 for values above a threshold and 0 otherwise.
func binarizer(g *graph, n *onnx.Node) error {
	x, err := g.in(n, 0)
	if err != nil {
		return err
	}
	if _, err := widthOf(x); err != nil {
		return err
	}
	t, least := x.Type, float64(float(n, "threshold", 0))
	if x, err = g.as(x, Double); err != nil {
		return err
	}
	v, err := g.mapped(x, "binarize", onnx.Float64, unary[float64, float64](func(x float64) float64 { return float64(truth(x > least)) }), Double)
	if err == nil {
		v, err = g.cast(v, t)
	}
	return g.result(n, v, err)
}

// extractor translates ArrayFeatureExtractor, which selects columns. The column indices may depend on the request.
func extractor(g *graph, n *onnx.Node) error {
	in, err := g.operands(n, 2)
	if err != nil {
		return err
	}
	x, places := in[0], in[1]
	if len(x.Shape) == 0 || !isInteger(places.Type) {
		return fmt.Errorf("columns %v of a tensor of shape %v: want integers and a table", places.Type, x.Shape)
	}
	if len(x.Shape) == 1 {
		if x, err = g.reshape(x, op.Shape{1, x.Shape[0]}); err != nil {
			return err
		}
	}
	if places, err = g.reshape(places, op.Shape{places.Shape.Size()}); err != nil {
		return err
	}
	last := len(x.Shape) - 1
	if !places.isConstant() {
		v, err := g.lookUp(x, places, last, append(x.Shape[:last:last], places.Shape...))
		return g.result(n, v, err)
	}
	if places, err = g.as(places, Whole); err != nil {
		return err
	}
	list := make([]int, len(numbers[int64](places.data)))
	for i, k := range numbers[int64](places.data) {
		if k < 0 || k >= int64(x.Shape[last]) {
			return fmt.Errorf("column %d is out of range for %d columns", k, x.Shape[last])
		}
		list[i] = int(k)
	}
	v, err := g.take(x, last, list)
	return g.result(n, v, err)
}

// vectorizer translates FeatureVectorizer, which concatenates the columns of tables.
func vectorizer(g *graph, n *onnx.Node) error {
	sizes := integers(n, "inputdimensions")
	var in []Value
	for i := range n.In {
		x, err := g.table(n, i)
		if err != nil {
			return err
		}
		if sizes != nil && (i >= len(sizes) || sizes[i] != x.Shape[1]) {
			return fmt.Errorf("input %d has %d columns, which does not match inputdimensions %v", i, x.Shape[1], sizes)
		}
		if x, err = g.cast(x, onnx.Float32); err != nil {
			return err
		}
		in = append(in, x)
	}
	if len(in) == 0 {
		return errors.New("the node has no input")
	}
	v, err := g.concat(1, in...)
	return g.result(n, v, err)
}

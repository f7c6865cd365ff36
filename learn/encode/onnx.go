package encode

import (
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/internal/formats/onnxbuild"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/serving/onnx"
)

// ONNX returns a graph that transforms new rows as Apply does. A categorical input holds the index of the category,
// or NaN if the category is missing or unknown.
func (e *Encoder) ONNX() (*onnx.Model, error) {
	g := &graph{
		Name: "encoder", Producer: "gorun",
		Sets:    []onnx.Set{{Version: onnx.OperatorSet}, {Domain: "ai.onnx.ml", Version: 3}},
		Inputs:  []onnx.Value{{Name: "input", Type: onnx.Float32, Shape: []onnx.Dim{{Name: "N"}, {Size: len(e.from)}}}},
		Outputs: []onnx.Value{{Name: "output", Type: onnx.Float32, Shape: []onnx.Dim{{Name: "N"}, {Size: e.width}}}},
	}
	var parts []string
	var run []int64 // numeric columns that are adjacent in the output
	for c, r := range e.rules {
		switch {
		case r.width == 0:
		case r.coding == nil:
			run = append(run, int64(c))
		default:
			parts, run = append(e.addNumbers(g, parts, run), e.addCategories(g, c)), nil
		}
	}
	g.nodes().Add("Concat", "output", e.addNumbers(g, parts, run), across)
	m := (*onnx.Model)(g)
	return m, m.Check()
}

// addNumbers adds to g the nodes that select, impute and scale the given numeric columns, and appends the name of
// their result to parts. It does nothing if columns is empty.
func (e *Encoder) addNumbers(g *graph, parts []string, columns []int64) []string {
	if len(columns) == 0 {
		return parts
	}
	x := "input"
	if len(columns) < len(e.from) {
		x = g.nodes().Add("Gather", "", []string{x, g.constant(onnx.Int64, kernels.Of(columns), len(columns))}, across)
	}
	var fills, offsets, factors []float32
	for _, c := range columns {
		r := e.rules[c]
		fills, offsets, factors = append(fills, r.fill), append(offsets, r.offset), append(factors, r.factor)
	}
	if e.options.Impute {
		x = g.nodes().Add("ai.onnx.ml.Imputer", "", []string{x},
			onnx.Attribute{Name: "imputed_value_floats", Value: fills}, onnx.Attribute{Name: "replaced_value_float", Value: float32(math.NaN())})
	}
	if e.options.Scale {
		x = g.nodes().Add("ai.onnx.ml.Scaler", "", []string{x}, onnx.Attribute{Name: "offset", Value: offsets}, onnx.Attribute{Name: "scale", Value: factors})
	}
	return append(parts, x)
}

// addCategories adds to g the nodes that encode categorical column c, and returns the name of their result.
func (e *Encoder) addCategories(g *graph, c int) string {
	r, categories := e.rules[c], len(e.from[c].Categories)
	keys, values := make([]float32, categories+1), make([]int64, categories+1)
	for l := range keys {
		keys[l], values[l] = float32(l), int64(l)
		if r.slots != nil {
			values[l] = int64(r.slots[l])
		}
	}
	x := g.nodes().Add("Gather", "", []string{"input", g.constant(onnx.Int64, kernels.Of([]int64{int64(c)}))}, across)
	x = g.nodes().Add("ai.onnx.ml.LabelEncoder", "", []string{x}, onnx.Attribute{Name: "keys_floats", Value: keys},
		onnx.Attribute{Name: "values_int64s", Value: values}, onnx.Attribute{Name: "default_int64", Value: values[categories]})
	if r.slots == nil {
		return g.nodes().Add("Gather", "", []string{g.constant(onnx.Float32, kernels.Of(r.means[e.options.Folds]), categories+1, r.width), x})
	}
	slots := make([]int64, r.width)
	for i := range slots {
		slots[i] = int64(i)
	}
	return g.nodes().Add("ai.onnx.ml.OneHotEncoder", "", []string{x},
		onnx.Attribute{Name: "cats_int64s", Value: slots}, onnx.Attribute{Name: "zeros", Value: int64(1)})
}

// across is the ONNX attribute axis=1, which makes an operator work along the columns.
var across = onnx.Attribute{Name: "axis", Value: int64(1)}

// graph is an ONNX model under construction, whose values get sequentially numbered names.
type graph onnx.Model

func (g *graph) nodes() onnxbuild.Builder {
	return onnxbuild.Into(&g.Nodes).NamedBy(func(_ string, index int) string { return fmt.Sprint("value", index) })
}

func (g *graph) constant(t onnx.Type, data kernels.Vector, shape ...int) string {
	name := fmt.Sprint("constant", len(g.Tensors))
	g.Tensors = append(g.Tensors, onnx.Tensor{Name: name, Type: t, Shape: shape, Data: data.Bytes})
	return name
}

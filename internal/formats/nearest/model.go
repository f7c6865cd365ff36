// Package nearest packages a nearest-neighbor index as a model that can be stored in a bundle and served.
//
// The model is plain ONNX: an exact search with Gemm and TopK over all vectors, which any runtime can run. An extra
// tensor that no node reads holds an HNSW graph, which gorun's engine uses instead.
package nearest

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"

	"github.com/gorun-ml/gorun/internal/formats/onnxbuild"
	"github.com/gorun-ml/gorun/internal/ml/hnsw"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/vec"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/onnx"
)

// MostEffort is the maximum size of the candidate list in an HNSW search (the parameter ef). It is therefore also
// the maximum number of neighbors that a query can return.
const MostEffort = 10_000

// An Index is a fully built HNSW graph for nearest-neighbor search, with its search settings and row IDs.
type Index struct {
	Graph  *hnsw.Graph
	K      int // neighbors per query; at most the number of rows
	Effort int
	// Numbers holds an integer ID for each row, and Names a string ID. Search results use whichever is set, or row
	// numbers if neither is.
	Numbers []int64
	Names   []string
}

// The names of the inputs, outputs, tensors and metadata keys in an index's ONNX model.
const (
	input      = "input"
	neighbours = "neighbours"
	distances  = "distances"
	vectors    = "vectors"
	count      = "k"
	ids        = "ids"
	graph      = "hnsw.graph"
	metricKey  = "hnsw.metric"
	effortKey  = "hnsw.effort"
)

// ONNX returns the index as an ONNX model, which shares its memory.
func (x *Index) ONNX() *onnx.Model {
	v, m := x.Graph.Vectors(), x.outline()
	m.Metadata = []onnx.Pair{{Key: metricKey, Value: string(v.Metric)}, {Key: effortKey, Value: strconv.Itoa(x.Effort)}}
	add := func(name string, t onnx.Type, data []byte, shape ...int) {
		m.Tensors = append(m.Tensors, onnx.Tensor{Name: name, Type: t, Shape: shape, Data: data})
	}
	add(vectors, onnx.Float32, kernels.Of(v.Numbers).Bytes, v.Rows(), v.Width)
	add(graph, onnx.Int32, x.Graph.Bytes(), len(x.Graph.Bytes())/4)
	add(count, onnx.Int64, kernels.Of([]int64{int64(x.K)}).Bytes, 1)
	switch v.Metric {
	case hnsw.L2:
		offsets := make([]float32, v.Rows())
		for row := range offsets {
			offsets[row] = -vec.SumSquares(v.Row(row)) / 2
		}
		add("offsets", onnx.Float32, kernels.Of(offsets).Bytes, v.Rows())
		add("axis", onnx.Int64, kernels.Of([]int64{1}).Bytes, 1)
	case hnsw.Cosine:
		add("tiny", onnx.Float32, kernels.Of([]float32{1e-20}).Bytes, 1)
		add("one", onnx.Float32, kernels.Of([]float32{1}).Bytes, 1)
	}
	if x.Numbers != nil {
		add(ids, onnx.Int64, kernels.Of(x.Numbers).Bytes, v.Rows())
	} else if x.Names != nil {
		var data []byte
		for _, name := range x.Names {
			data = serving.AppendString(data, name)
		}
		add(ids, onnx.String, data, v.Rows())
	}
	return m
}

// outline returns the index's ONNX model without its tensors: only the nodes, inputs and outputs.
func (x *Index) outline() *onnx.Model {
	v := x.Graph.Vectors()
	value := func(name string, t onnx.Type, width int) onnx.Value {
		return onnx.Value{Name: name, Type: t, Shape: []onnx.Dim{{Name: "N"}, {Size: width}}}
	}
	kind := onnx.Int64
	if x.Names != nil {
		kind = onnx.String
	}
	return &onnx.Model{
		Name: neighbours, Producer: "gorun", Nodes: exact(v.Metric, x.Numbers != nil || x.Names != nil),
		Inputs:  []onnx.Value{value(input, onnx.Float32, v.Width)},
		Outputs: []onnx.Value{value(neighbours, kind, x.K), value(distances, onnx.Float32, x.K)},
	}
}

// exact returns the ONNX nodes of a brute-force search, which compares a query with all vectors. If named is set,
// the results are row IDs instead of row numbers.
func exact(metric hnsw.Metric, named bool) (nodes []onnx.Node) {
	b := onnxbuild.Into(&nodes)
	length := func(out, in string, axis, keep int64) {
		b.Add("ReduceL2", out, []string{in}, onnx.Attribute{Name: "axes", Value: []int64{axis}}, onnx.Attribute{Name: "keepdims", Value: keep})
	}
	operands, rows := []string{input, vectors}, neighbours
	if metric == hnsw.L2 { // the nearest v has the largest x·v − |v|²/2
		operands = append(operands, "offsets")
	}
	if named {
		rows = "rows"
	}
	b.Add("Gemm", "scores", operands, onnx.Attribute{Name: "transB", Value: int64(1)})
	b.AddOutputs("TopK", []string{"best", rows}, []string{"scores", count})
	switch metric {
	case hnsw.L2: // from the differences, because the scores have lost the digits of small distances
		b.Add("Gather", "near", []string{vectors, rows})
		b.Add("Unsqueeze", "query", []string{input, "axis"})
		b.Add("Sub", "differences", []string{"near", "query"})
		length(distances, "differences", 2, 0)
	case hnsw.Cosine:
		length("length", input, 1, 1)
		b.Add("Max", "divisor", []string{"length", "tiny"})
		b.Add("Div", "cosines", []string{"best", "divisor"})
		b.Add("Sub", "rest", []string{"one", "cosines"})
		b.Add("Relu", distances, []string{"rest"})
	default:
		b.Add("Neg", distances, []string{"best"})
	}
	if named {
		b.Add("Gather", neighbours, []string{ids, rows})
	}
	return nodes
}

// Read returns the index in m, sharing its memory. m must have passed Check. Read returns nil for other models,
// including an index whose nodes another tool has changed, because the HNSW graph would not match them.
func Read(m *onnx.Model) (*Index, error) {
	numbers, links, k, names := m.Tensor(vectors), m.Tensor(graph), m.Tensor(count), m.Tensor(ids)
	metric := hnsw.Metric(metadata(m, metricKey))
	if numbers == nil || links == nil || k == nil || !metric.Known() || !reflect.DeepEqual(m.Nodes, exact(metric, names != nil)) {
		return nil, nil
	}
	damaged := errors.New("the tensors and metadata of the search for neighbours don't fit each other: build it again")
	if numbers.Type != onnx.Float32 || len(numbers.Shape) != 2 || len(numbers.Data) == 0 || k.Type != onnx.Int64 || len(k.Data) != 8 {
		return nil, damaged
	}
	rows := numbers.Shape[0]
	g, err := hnsw.Read(links.Data, hnsw.Vectors{Metric: metric, Width: numbers.Shape[1], Numbers: as[float32](kernels.Float32, numbers)})
	if err != nil {
		return nil, err
	}
	x := &Index{Graph: g, K: int(as[int64](kernels.Int64, k)[0])}
	if x.Effort, err = strconv.Atoi(metadata(m, effortKey)); err != nil || x.Effort < 1 || x.Effort > MostEffort {
		return nil, fmt.Errorf("the model's %s is %q: want 1 to %d", effortKey, metadata(m, effortKey), MostEffort)
	}
	switch {
	case names == nil:
	case names.Type == onnx.Int64 && slices.Equal(names.Shape, []int{rows}):
		x.Numbers = as[int64](kernels.Int64, names)
	case names.Type == onnx.String && slices.Equal(names.Shape, []int{rows}):
		x.Names, err = serving.Strings(names.Data)
	default:
		err = damaged
	}
	want := x.outline()
	if err != nil || x.K < 1 || x.K > min(rows, MostEffort) || g.Inserted() != g.Nodes() ||
		!reflect.DeepEqual(m.Inputs, want.Inputs) || !reflect.DeepEqual(m.Outputs, want.Outputs) {
		return nil, cmp.Or(err, damaged)
	}
	return x, nil
}

func as[T kernels.Element](kind kernels.Type, t *onnx.Tensor) []T {
	return kernels.As[T](kernels.Vector{Type: kind, Bytes: t.Data})
}

func metadata(m *onnx.Model, key string) string {
	for _, p := range m.Metadata {
		if p.Key == key {
			return p.Value
		}
	}
	return ""
}

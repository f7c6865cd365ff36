package learn

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/baseline"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/onnx"
)

// rowsPerParameter is a threshold for overfitting. A model is assumed not to overfit if it was trained on at least
// this many rows per parameter.
const rowsPerParameter = 10

// input returns cells, a row-major matrix with width columns, as the input tensor of a model.
func input(cells []float32, width int) []serving.Tensor {
	return []serving.Tensor{{Name: "input", Type: serving.FP32, Shape: []int{len(cells) / width, width}, Data: kernels.Of(cells).Bytes}}
}

// driftBaseline returns the distributions of m's inputs and outputs that a server compares live traffic with to
// detect drift. Both are normally measured on training rows.
//
// A model that is large enough to overfit is more confident on its training rows than on any real traffic, which
// would look like drift. The outputs of such a model are therefore measured on validation rows, or are not
// monitored if there are none.
func driftBaseline(m *onnx.Model, from *samples, p *bundle.Preprocessing) ([]baseline.Distribution, error) {
	if len(from.rows) == 0 {
		return nil, nil
	}
	e, err := engine.Load(m)
	if err != nil {
		return nil, err
	}
	all, err := measure(e, from.rows, p)
	if err != nil || from.trained >= rowsPerParameter*parameters(m) {
		return all, err
	}
	unwatchOutputs(all)
	if len(from.held) == 0 {
		return all, nil
	}
	held, err := measure(e, from.held, p)
	if err != nil {
		return nil, err
	}
	for i, d := range held { // the same distributions, in the same order
		all[i].Columns = append(all[i].Columns, slices.DeleteFunc(d.Columns, func(c baseline.Column) bool { return !c.Output })...)
	}
	return all, nil
}

// unwatchOutputs removes the output columns from a drift baseline, so that the server doesn't monitor the model's
// outputs for drift.
func unwatchOutputs(all []baseline.Distribution) {
	for i := range all {
		all[i].Columns = slices.DeleteFunc(all[i].Columns, func(c baseline.Column) bool { return c.Output })
	}
}

// parameters returns the number of float32 parameters in an ONNX graph, such as weights, split thresholds and leaf
// values.
func parameters(m *onnx.Model) (count int) {
	for _, t := range m.Tensors {
		if t.Type == onnx.Float32 {
			count += len(t.Data) / 4
		}
	}
	for _, n := range m.Nodes {
		for _, a := range n.Attributes {
			floats, _ := a.Value.([]float32)
			count += len(floats)
		}
	}
	return count
}

// measure runs the model e on the rows in cells, and returns the distributions of its inputs and outputs for a
// drift baseline. Each distribution is named after its column or class.
//
// A categorical column gets no distribution of its own, because the mean of category indices is meaningless. Its
// category counts are stored in the Columns of the next distribution in the result.
func measure(e serving.Model, cells []float32, p *bundle.Preprocessing) ([]baseline.Distribution, error) {
	var batches [][]serving.Tensor
	const batch = 16 // small, because preprocessing can make rows much wider
	for part := range slices.Chunk(cells, batch*p.Width()) {
		batches = append(batches, input(part, p.Width()))
	}
	categorical := make([]bool, p.Width())
	for at := range categorical {
		categorical[at] = p.Table.Categories[p.Column(at)] != nil
	}
	all, err := baseline.MeasureTable(e, batches, categorical)
	var kept []baseline.Distribution
	var counted []baseline.Column // counts of categorical columns, for the next distribution
	for _, d := range all {
		of, number, _ := strings.Cut(d.Name, ".")
		at, pooled := strconv.Atoi(number)
		switch {
		case of == "input" && (pooled == nil || p.Width() == 1):
			if d.Name = p.Column(at); p.Table.Categories[d.Name] != nil {
				counted = append(counted, d.Columns...)
				continue
			}
		case of == "probabilities" && pooled == nil:
			d.Name = "probability." + p.Labels[at]
		}
		d.Columns, counted = append(counted, d.Columns...), nil
		kept = append(kept, d)
	}
	return kept, err
}

// needsAll reports whether a model cannot handle missing values, that is, whether its graph returns NaN for a row
// whose values are all missing.
func needsAll(scores *onnx.Model) (bool, error) {
	e, err := engine.Load(scores)
	if err != nil {
		return false, err
	}
	width := widthOf(scores.Inputs)
	out, err := e.Run(input(slices.Repeat([]float32{float32(math.NaN())}, width), width))
	if err != nil {
		return false, err
	}
	answers := kernels.As[float32](kernels.Vector{Type: kernels.Float32, Bytes: out[0].Data})
	return slices.ContainsFunc(answers, func(v float32) bool { return v != v }), nil
}

package learn

import (
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker"
)

// newestColumns returns the columns of the newest version of the bundle dir. It returns nil if they can't
// be read, because that must not lose a trained model. A server warns of changed columns too.
func newestColumns(dir string) []string {
	versions, err := bundle.Versions(dir)
	if err != nil || len(versions) == 0 {
		return nil
	}
	p, err := bundle.Prepared(dir, versions[len(versions)-1])
	if err != nil || p == nil {
		return nil
	}
	return p.Columns
}

// order lets a new version take its columns in the order of the version before, so that clients which send
// rows without names keep their answers. order[c] is the position in such a row of the table's column c.
// As a Model it turns these rows into the table's.
type order []int64

// orderOf returns nil unless before names the same columns in another order.
func orderOf(columns []table.Column, before []string) (o order) {
	positions := make(map[string]int, len(before))
	for at, name := range before {
		positions[name] = at
	}
	for _, c := range columns {
		at, ok := positions[c.Name]
		if !ok {
			return nil
		}
		delete(positions, c.Name)
		o = append(o, int64(at))
	}
	if len(o) != len(before) || slices.IsSorted(o) {
		return nil
	}
	return o
}

func (order) Link() Link { return None }

func (order) Metrics() map[string]float64 { return nil }

func (o order) ONNX() (*onnx.Model, error) {
	return &onnx.Model{
		Inputs: []onnx.Value{matrix("input", len(o))}, Outputs: []onnx.Value{matrix("output", len(o))},
		Tensors: []onnx.Tensor{{Name: "order", Type: onnx.Int64, Shape: []int{len(o)}, Data: kernels.Of([]int64(o)).Bytes}},
		Nodes:   []onnx.Node{{Op: "Gather", In: []string{"input", "order"}, Out: []string{"output"}, Attributes: []onnx.Attribute{{Name: "axis", Value: int64(1)}}}},
	}, nil
}

// reordered returns a copy of rows that have the table's order, in the order of the version before.
func reordered[T any](o order, rows []T) []T {
	out := slices.Clone(rows)
	for at, v := range rows {
		c := at % len(o)
		out[at-c+int(o[c])] = v
	}
	return out
}

func (from samples) reordered(o order) *samples {
	from.rows, from.held, from.counts = reordered(o, from.rows), reordered(o, from.held), reordered(o, from.counts)
	return &from
}

// reportColumns logs how the columns that a new version takes differ from those before it, or from the table's.
func reportColumns(s *worker.Session, dir string, before []string, columns []table.Column, taken []string) {
	switch {
	case len(before) == 0:
	case !slices.Equal(before, taken):
		s.Log("warning: the new version of %s takes other columns than the one before, or takes them in another order: clients that send rows without column names must change", dir)
	case orderOf(columns, before) != nil:
		s.Log("the new version of %s takes its columns in the order of the one before, which is not the table's", dir)
	}
}

package learn

import (
	"slices"

	"github.com/gorun-ml/gorun/internal/formats/onnxbuild"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker"
)

// newestColumns returns the input column names of the newest version of the bundle dir. If they can't be read, it
// returns nil rather than an error, so that the newly trained model is still saved. The model server has its own
// warning about changed columns.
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

// order is a column permutation. It lets a new version of a bundle accept columns in the previous version's order,
// so that clients that send rows without column names keep getting correct predictions. order[c] is the position of
// the table's column c in such a row. As a Model, it permutes those rows into the table's order.
type order []int64

// orderOf returns the position of each column in before, the column names of the bundle's previous version. It
// returns nil unless before has the same columns in a different order.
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
	m := &onnx.Model{
		Inputs: []onnx.Value{matrix("input", len(o))}, Outputs: []onnx.Value{matrix("output", len(o))},
		Tensors: []onnx.Tensor{{Name: "order", Type: onnx.Int64, Shape: []int{len(o)}, Data: kernels.Of([]int64(o)).Bytes}},
	}
	onnxbuild.Into(&m.Nodes).Named("").Add("Gather", "output", []string{"input", "order"}, onnx.Attribute{Name: "axis", Value: int64(1)})
	return m, nil
}

// reordered returns a copy of rows, permuted from the table's column order to the previous version's.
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

// reportColumns logs a warning if the input columns of a new bundle version (taken) differ from those of the
// previous version (before). If they are the same, but the training table (columns) has them in another order, it
// logs a note instead.
func reportColumns(s *worker.Session, dir string, before []string, columns []table.Column, taken []string) {
	switch {
	case len(before) == 0:
	case !slices.Equal(before, taken):
		s.Log("warning: the new version of %s takes different columns than the previous one, or takes them in a different order: "+
			"clients that send rows without column names must change", dir)
	case orderOf(columns, before) != nil:
		s.Log("the new version of %s takes its columns in the order of the previous version, which differs from the table's", dir)
	}
}

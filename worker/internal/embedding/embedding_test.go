package embedding

import (
	"errors"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/collective/collectivetest"
	"github.com/gorun-ml/gorun/worker/internal/mesh"
	"github.com/gorun-ml/gorun/worker/internal/shardstore"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// reader is a Model that looks up rows of width 1 in one table.
type reader struct{ ids, rows []float32 }

func (r *reader) Rows() int                               { return 1 }
func (r *reader) Numbers() ([][]float32, error)           { return [][]float32{r.ids}, nil }
func (r *reader) Supply(func(int, []float32)) [][]float32 { return [][]float32{r.rows} }

// The table has fewer rows than there are ranks, so one slot is empty. All ranks look up row 2, and each row is also
// looked up by the rank of the same number.
func TestRowsAndGradientsReachTheirRanks(t *testing.T) {
	const ranks, rows = 4, 3
	values, sums := []float32{10, 20, 30}, []float32{1 + 1, 1, ranks*100 + 1}
	shape := mesh.Shape{Stages: 1, Parts: 1}
	layout := &mesh.Layout{Settings: mesh.Settings{Shape: shape}, Modules: make([]mesh.Module, 1), Tables: []mesh.Table{{Name: "t", Rows: rows, Width: 1}}}
	assignment := mesh.Assign(mesh.Arrange(shape, []int{0, 1, 2, 3}, nil, make([]int, ranks), false), layout, make(mesh.Inventory, ranks))
	noOptimizer := func(mesh.Key, []tensor.Tensor) (shardstore.Optimizer, []tensor.Tensor, error) {
		return shardstore.Optimizer{}, nil, nil
	}

	collectivetest.Run(t, ranks, func(t testing.TB, rank int, c *collective.Comm) {
		store := shardstore.New(shardstore.Config{NewOptimizer: noOptimizer})
		err := errors.Join(store.SetModel(layout, 0, nil, nil), store.Create(assignment.Of(rank)...))
		store.InitializeRows(0, slices.Values([][]float32{values}))
		m := &reader{ids: []float32{float32(rank % rows), 2}, rows: make([]float32, 2)}
		tables := New(Config{Store: store, Rank: rank, Slots: assignment.Slots, Lane: c.Lane(0), Model: m, Activity: new(steptime.Activity)})
		err = errors.Join(err, tables.Fetch(shardstore.Trained, true))
		if want := []float32{values[rank%rows], values[2]}; !slices.Equal(m.rows, want) {
			t.Errorf("rank %d: fetched %v, want %v", rank, m.rows, want)
		}

		l := tables.newLookup(2)
		err = errors.Join(err, l.note(0, 1), l.ask())
		l.clearGradients()
		l.add(0, 0, []float32{1, 100})
		if err := errors.Join(err, l.deliver()); err != nil {
			t.Errorf("rank %d: %v", rank, err)
		}
		for _, k := range assignment.Of(rank) {
			if !k.IsRows() {
				continue
			}
			if got, want := store.Find(k).Rows[0].Packed, []float32{0, sums[k.From]}; !slices.Equal(got, want) {
				t.Errorf("rank %d: row %d has the packed gradient %v, want %v", rank, k.From, got, want)
			}
		}
	})
}

package optimizer

import (
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/worker"
)

// lazies are the optimizers that take rows.
func lazies(t *testing.T) map[string]worker.SparseOptimizer {
	t.Helper()
	found := map[string]worker.SparseOptimizer{}
	for name, o := range optimizers {
		if l, ok := o.make().(worker.SparseOptimizer); ok {
			found[name] = l
			if m, ok := l.(*Muon); ok {
				m.Hidden = func(worker.Tensor) bool { return false } // the only matrix is a table here
			}
		}
	}
	if len(found) != 16 {
		t.Fatalf("%d optimizers take rows, want 16", len(found))
	}
	return found
}

// packed is the rows of a gradient that are listed.
func packed(g worker.Tensor, numbers ...int) *worker.Rows {
	r := &worker.Rows{Width: g.Shape[1]}
	for _, n := range numbers {
		r.Packed = append(append(r.Packed, float32(n)), floats(g)[n*r.Width:][:r.Width]...)
	}
	return r
}

// A gradient of all rows, in any order, is that of the table; rows that are not there keep
// values and moments.
func TestRowsOfATable(t *testing.T) {
	whole := lazies(t)
	for name, o := range lazies(t) {
		x, same := numbers(1), numbers(1)
		params, want := x.tensors(), same.tensors()
		state, err := o.Init(params)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := whole[name].Init(want); err != nil {
			t.Fatal(err)
		}
		for range 3 {
			grads, too := x.tensors(), same.tensors()
			rows := []*worker.Rows{packed(grads[0], 3, 0, 4, 1, 2), nil, nil}
			if err := o.StepRows(0.1, 0.5, params, grads, rows); err != nil {
				t.Fatal(err)
			}
			if err := whole[name].StepScaled(0.1, 0.5, want, too); err != nil {
				t.Fatal(err)
			}
		}
		for i := range params {
			if !slices.Equal(floats(params[i]), floats(want[i])) {
				t.Errorf("%s: by rows %s is %v, want %v", name, params[i].Name, floats(params[i]), floats(want[i]))
			}
		}
		tables := [][]float32{floats(params[0])} // and moments
		for _, s := range state {
			if s.Data.Len() == len(tables[0]) {
				tables = append(tables, floats(s))
			}
		}
		before := make([][]float32, len(tables))
		for i, x := range tables {
			before[i] = slices.Clone(x)
		}
		grads := x.tensors()
		if err := o.StepRows(0.1, 1, params, grads, []*worker.Rows{packed(grads[0], 3, 1), nil, nil}); err != nil {
			t.Fatal(err)
		}
		for i, x := range tables {
			for row := range 5 {
				if kept := slices.Equal(x[row*4:][:4], before[i][row*4:][:4]); kept == (row == 1 || row == 3) {
					t.Errorf("%s: after a step with rows 3 and 1, tensor %d of row %d is as it was: %v", name, i, row, kept)
				}
			}
		}
		if err := o.StepRows(0.1, 1, params, grads, []*worker.Rows{{Width: 3}, nil, nil}); err == nil {
			t.Errorf("%s: rows of 3 were taken for a table 5×4", name)
		}
	}
}

func TestStepsWithRowsAllocateNothing(t *testing.T) {
	for name, o := range lazies(t) {
		x := numbers(1)
		params, grads := x.tensors(), x.tensors()
		if _, err := o.Init(params); err != nil {
			t.Fatal(err)
		}
		rows := []*worker.Rows{packed(grads[0], 3, 1), nil, nil}
		if n := testing.AllocsPerRun(10, func() {
			if err := o.StepRows(0.1, 0.5, params, grads, rows); err != nil {
				t.Error(err)
			}
		}); n > 0 {
			t.Errorf("%s: a step allocates %v times", name, n)
		}
	}
}

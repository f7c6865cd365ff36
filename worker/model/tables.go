package model

import (
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/gorun-ml/gorun/internal/autodiff"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

var _ worker.Tabled = (*Model)(nil)

// lookUps are the divided tables of a network. The passes never see a table: the rows that a batch looks up
// are a leaf that the session fills, and that is differentiated like a parameter behind the last.
type lookUps struct {
	tables    []worker.Table
	ids, rows []*node // of each table
	params    int     // that come before the leaves

	numbering *autodiff.Schedule[*node] // computes the ids
	pass      Pass                      // its program, from the first use
	numbers   [][]float32
	memory    [][]float32 // of rows
	supplied  bool        // for the next pass

	ofTable, ofParam, route func(i int, grad []float32)
}

// Divided is the rows that ids look up in a table that the ranks divide.
func (t *tape) Divided(name string, table nn.Shape, initial iter.Seq[[]float32], ids nn.Value) (any, error) {
	for _, n := range autodiff.Postorder(t, ids.Of.(*node)) {
		if _, random := n.op.(op.Random); random || slices.Contains(t.trained(), n) || slices.Contains(t.states.nodes, n) {
			return nil, fmt.Errorf("a Divided table is looked up before the step, so its numbers must follow from the input alone, and these depend on %s: take a Sparse one", n.place())
		}
	}
	shape := append(slices.Clone(ids.Shape), table[1])
	l, rows := &t.lookUps, t.node(node{name: name, shape: shape, data: make([]float32, shape.Size())})
	l.tables = append(l.tables, worker.Table{Name: name, Rows: table[0], Width: table[1], Initial: initial})
	l.ids, l.rows, l.memory = append(l.ids, ids.Of.(*node)), append(l.rows, rows), append(l.memory, rows.data)
	return rows, nil
}

// trained are the leaves that get gradients.
func (t *tape) trained() []*node { return slices.Concat(t.params.nodes, t.lookUps.rows) }

// lookUp gives a batch the divided tables, if there are any.
func (t *tape) lookUp(b *Batch, inputs ...nn.Value) error {
	l := &t.lookUps
	if len(l.tables) == 0 {
		return nil
	}
	b.lookUps, l.params, l.numbers = l, len(t.params.nodes), make([][]float32, len(l.tables))
	b.Order = slices.DeleteFunc(b.Order, func(param int) bool { return param >= l.params })
	for i, in := range nodesOf(inputs) {
		for k, table := range l.tables {
			if below := b.Indices[i].Below; l.ids[k] == in && (below == 0 || table.Rows < below) {
				b.Indices[i] = Index(op.Embedding{}, op.Shape{table.Rows, table.Width})
			}
		}
	}
	l.route = func(i int, grad []float32) {
		if i < l.params {
			l.ofParam(i, grad)
		} else {
			l.ofTable(i-l.params, grad)
		}
	}
	l.numbering = autodiff.New(t)
	return l.numbering.WantAll(l.ids...)
}

// use takes the rows that were supplied for a pass, and returns what hears of that pass's gradients.
// Nil lookUps have no tables.
func (l *lookUps) use(ready func(param int, grad []float32)) (func(int, []float32), error) {
	if l == nil {
		return ready, nil
	}
	if !l.supplied {
		return nil, worker.BadInput(fmt.Errorf("the rows of %s are divided among the ranks, so the model can't run alone: call Session.Evaluate, or export it", l.tables[0].Name))
	}
	l.supplied, l.ofParam = false, ready
	return l.route, nil
}

// DividedTables are the tables of the network's embeddings that are Divided. They are not among Params.
func (m *Model) DividedTables() []worker.Table {
	if m.lookUps == nil {
		return nil
	}
	return slices.Clone(m.lookUps.tables)
}

// Numbers are the rows of each divided table that the inputs look up, until the next call of the model.
func (m *Model) Numbers() ([][]float32, error) {
	l := m.batch.lookUps
	if l == nil {
		return nil, errors.New("the model has no divided table, or was not compiled")
	}
	if l.pass == nil {
		pass, err := plan(l.numbering, program.CPU{})
		if err != nil {
			return nil, fmt.Errorf("compiling the numbers of rows: %w", err)
		}
		l.pass = pass
	}
	err := l.pass.Run(op.Draw{}, nil)
	for k := 0; k < len(l.numbers) && err == nil; k++ {
		l.numbers[k], err = l.pass.Read(k)
	}
	return l.numbers, err
}

// Supply is where the next pass takes those rows from. If that is Backward, it calls ready with their gradients.
func (m *Model) Supply(ready func(table int, grad []float32)) [][]float32 {
	l := m.batch.lookUps
	l.supplied, l.ofTable = true, ready
	return l.memory
}

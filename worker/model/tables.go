package model

import (
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/internal/autodiff"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

var _ worker.HasEmbeddingTables = (*Model)(nil)

// lookUps holds the row-sharded embedding tables of a network. The forward and backward passes never access a
// table. Instead, the session copies the rows that a batch needs into a leaf tensor, one per table. These leaves
// get gradients as if they were extra parameters, numbered after the real ones.
type lookUps struct {
	tables    []worker.Table
	ids, rows []*node // indexed by table
	params    int     // number of real parameters

	numbering *autodiff.Schedule[*node] // computes the IDs
	pass      Pass                      // the compiled schedule; nil until first use
	numbers   [][]float32
	memory    [][]float32 // the buffers of the rows leaves; nil for a table that this pipeline stage does not use
	supplied  bool        // Supply was called for the next pass

	ofTable, ofParam, route func(i int, grad []float32)
}

// Divided declares a row-sharded table and returns the leaf that holds the rows selected by ids.
func (t *tape) Divided(name string, table nn.Shape, initial iter.Seq[[]float32], ids nn.Value) (any, error) {
	for _, n := range autodiff.Postorder(t, ids.Of.(*node)) {
		if _, random := n.op.(op.Random); random || slices.Contains(t.trained(), n) || slices.Contains(t.states.nodes, n) {
			return nil, fmt.Errorf("a Divided table is looked up before the step, so its IDs must depend only on "+
				"the input, but they depend on %s: use a Sparse table", n.place())
		}
	}
	shape := append(slices.Clone(ids.Shape), table[1])
	l, rows := &t.lookUps, t.node(node{name: name, shape: shape, data: make([]float32, shape.Size())})
	l.tables = append(l.tables, worker.Table{Name: name, Rows: table[0], Width: table[1], Initial: initial})
	l.ids, l.rows, l.memory = append(l.ids, ids.Of.(*node)), append(l.rows, rows), append(l.memory, rows.data)
	return rows, nil
}

// trained returns the leaves that get gradients: the parameters, and the rows looked up in row-sharded embedding
// tables.
func (t *tape) trained() []*node { return slices.Concat(t.params.nodes, t.lookUps.rows) }

// lookUp attaches the network's row-sharded embedding tables, if any, to b, and schedules the computation of the
// IDs that they look up.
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

// use marks the embedding rows from Model.Supply as consumed by a pass, and fails if none were supplied. It returns
// a callback that routes each gradient to ready or to its table. If l is nil, use returns ready unchanged.
func (l *lookUps) use(ready func(param int, grad []float32)) (func(int, []float32), error) {
	if l == nil {
		return ready, nil
	}
	if !l.supplied {
		return nil, worker.BadInput(fmt.Errorf("the rows of %s are sharded across the ranks, so the model "+
			"cannot run on its own: call Session.Evaluate, or export it", l.tables[0].Name))
	}
	l.supplied = false
	return l.routed(ready), nil
}

// routed returns a callback that passes each gradient to ready or to its table. If l is nil, it returns ready.
func (l *lookUps) routed(ready func(param int, grad []float32)) func(int, []float32) {
	if l == nil {
		return ready
	}
	l.ofParam = ready
	return l.route
}

// DividedTables returns the network's row-sharded embedding tables (nn.Embedding.Divided). They are not included in
// Params. It implements worker.HasEmbeddingTables.
func (m *Model) DividedTables() []worker.Table {
	if m.lookUps == nil {
		return nil
	}
	return slices.Clone(m.lookUps.tables)
}

// Numbers returns, for each row-sharded table, the IDs that the current inputs look up. They are valid until the
// next call on the model. A pipeline stage returns no IDs for the tables that it does not use.
func (m *Model) Numbers() ([][]float32, error) {
	l := m.batch.lookUps
	if l == nil {
		return nil, errors.New("the model has no row-sharded embedding table, or was not compiled")
	}
	if l.pass == nil {
		pass, err := plan(l.numbering, program.CPU{}, nil)
		if err != nil {
			return nil, fmt.Errorf("compiling the embedding IDs: %w", err)
		}
		l.pass = pass
	}
	err := l.pass.Run(op.Draw{}, nil)
	for k := 0; k < len(l.numbers) && err == nil; k++ {
		if l.memory[k] != nil {
			l.numbers[k], err = l.pass.Read(k)
		}
	}
	return l.numbers, err
}

// Supply returns, for each row-sharded table, the buffer from which the next pass reads the looked-up rows. The
// caller must fill it. If the next pass is Backward, it calls ready with the gradients of those rows.
func (m *Model) Supply(ready func(table int, grad []float32)) [][]float32 {
	l := m.batch.lookUps
	l.supplied, l.ofTable = true, ready
	return l.memory
}

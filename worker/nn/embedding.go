package nn

import "github.com/gorun-ml/gorun/worker/op"

// Embedding looks up a row of an embedding table for each ID. An input of shape batch × … gives an output of shape
// batch × … × Width. Under tensor parallelism the table is sharded by rows, unless it is Sparse.
type Embedding struct {
	Vocabulary int  // number of rows; IDs range from 0 to Vocabulary-1
	Width      int  // embedding dimension
	Init       Init // table initializer; Normal(1) if nil, as in PyTorch

	// Sparse enables sparse gradients: a step communicates, clips and updates only the rows that it looked up. It
	// is meant for large tables. No other layer may use a sparse table.
	Sparse bool
	// Divided is like Sparse, but also shards the table's rows and their optimizer state across the ranks. It is
	// meant for tables that are too large for one rank. The table can have at most 2²⁴ rows, and the IDs must be
	// computed from the network's input alone.
	Divided bool
}

// Apply looks up the IDs in x.
func (l Embedding) Apply(b *Builder, x Value) Value {
	if rows, ok := l.divide(b, x); ok {
		return rows
	}
	l.Sparse = l.Sparse || l.Divided
	var rows layout
	if !l.Sparse {
		rows = b.layout("weight", Division{}, Shape{l.Vocabulary})
	}
	table := b.matrix("weight", l.Init.or(Normal(1)), l.Vocabulary, l.Width, rows)
	if !l.Sparse {
		b.tables[b.name("weight")] = table
	}
	return b.Op(op.Embedding{Sparse: l.Sparse, Half: table.half}, table.Value, x)
}

// Position adds a learned position embedding to an input of shape batch × sequence × width.
type Position struct {
	Init Init // Normal(0.02) if nil
}

// Apply adds the position embedding to x.
func (l Position) Apply(b *Builder, x Value) Value {
	if len(x.Shape) != 3 {
		return b.Fail("Position expects batch × sequence × width, got %v", x.Shape)
	}
	return b.Op(op.Add{}, x, b.Part("weight", l.Init.or(Normal(0.02)), Division{Axis: 1}, x.Shape[1:]...))
}

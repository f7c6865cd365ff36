package nn

import "github.com/gorun-ml/gorun/worker/op"

// Embedding looks up a row of a table for each number: rows × … becomes rows × … × Width. In a
// divided model each part has some of the rows, unless the table is Sparse.
type Embedding struct {
	Vocabulary int  // numbers go from 0 to Vocabulary-1
	Width      int  // of a row of the table
	Init       Init // of the table; Normal(1) if nil, as torch's

	// Sparse has a step send, clip and optimise only the rows that it has looked up. It is for
	// large tables, which nothing else may use.
	Sparse bool
	// Divided is Sparse for a table that is too large for one rank: the ranks divide its rows and their
	// moments among them. It has at most 2²⁴ rows, and the numbers must follow from the input alone.
	Divided bool
}

// Apply looks up.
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

// Position adds to each place of a sequence, rows × places × width, numbers of its own.
type Position struct {
	Init Init // Normal(0.02) if nil
}

// Apply adds.
func (l Position) Apply(b *Builder, x Value) Value {
	if len(x.Shape) != 3 {
		return b.Fail("Position wants rows × places × width, and gets %v", x.Shape)
	}
	return b.Op(op.Add{}, x, b.Part("weight", l.Init.or(Normal(0.02)), Division{Axis: 1}, x.Shape[1:]...))
}

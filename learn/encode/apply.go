package encode

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/worker"
)

// Apply returns the transformed table. The result is sparse if the training table is sparse, or if it has many
// columns and most values are 0. t must have the columns and categories of the training table, which
// table.Options.Like ensures.
//
// Target encoding of the training table is out of fold: each row is encoded from the targets of the other folds.
// Any other table is encoded with the means of all training rows, as in the ONNX graph. Therefore split a table
// before Fit, not between Fit and Apply.
func (e *Encoder) Apply(s *worker.Session, t *table.Table) (*table.Table, error) {
	if err := e.takes(t); err != nil {
		return nil, worker.BadInput(err)
	}
	r, training := newRow(t.Columns(), t.Sparse()), t.ID() == e.fitted
	return t.Map(s, e.name, e.columns(t.Columns()), e.sparse, func(in table.Block, out *table.Block) {
		if e.sparse {
			out.Starts = append(out.Starts, 0)
		}
		for i := range in.Rows {
			r.read(&in, i)
			fold := e.options.Folds
			if training {
				fold = e.options.fold(r.number)
			}
			e.encode(r, fold, out, i)
			if e.sparse {
				out.Starts = append(out.Starts, int32(len(out.Index)))
			}
		}
	})
}

func (e *Encoder) takes(t *table.Table) error {
	const remedy = "open it like the training table"
	columns := t.Columns()
	if len(columns) != len(e.from) {
		return fmt.Errorf("the table has %d columns, and the encoder was fitted to %d: %s", len(columns), len(e.from), remedy)
	}
	for c, column := range columns {
		if column.Name != e.from[c].Name {
			return fmt.Errorf("column %d is %q, and the encoder was fitted to %q: %s", c+1, column.Name, e.from[c].Name, remedy)
		}
		if !slices.Equal(column.Categories, e.from[c].Categories) {
			return fmt.Errorf("column %q has different categories than the encoder was fitted to: %s", column.Name, remedy)
		}
	}
	if t.Sparse() && e.centred {
		return errors.New("the table is sparse, and the encoder was fitted to a dense one: give both the same format")
	}
	return nil
}

// encode writes the preprocessed features of r to row i of out. For target encoding, it uses the category means
// that leave out the given fold. If fold equals Options.Folds, it uses the means of all training rows.
func (e *Encoder) encode(r *row, fold int, out *table.Block, i int) {
	put := func(column int, x float32) {
		if !e.sparse {
			out.Dense[i*e.width+column] = x
		} else if x != 0 {
			out.Index, out.Values = append(out.Index, int32(column)), append(out.Values, x)
		}
	}
	for k, c := range r.index {
		switch rule, x := &e.rules[c], r.values[k]; {
		case rule.width == 0:
		case rule.coding == nil:
			put(rule.first, rule.number(x))
		case rule.slots != nil:
			if slot := rule.slots[level(x, len(rule.slots)-1)]; slot >= 0 {
				put(rule.first+int(slot), 1)
			}
		default:
			for j, mean := range rule.means[fold][level(x, len(e.from[c].Categories))*rule.width:][:rule.width] {
				put(rule.first+j, mean)
			}
		}
	}
}

func (r *rule) number(x float32) float32 {
	if x != x {
		x = r.fill
	}
	return (x - r.offset) * r.factor
}

// columns returns the descriptions of the output columns. Their ranges contain all values but may not be tight.
func (e *Encoder) columns(from []table.Column) []table.Column {
	columns := make([]table.Column, 0, e.width)
	for c, column := range from {
		switch r := &e.rules[c]; {
		case r.width == 0:
		case r.coding == nil:
			imputes := !math.IsNaN(float64(r.fill))
			if imputes && column.Missing > 0 {
				column.Missing, column.Min, column.Max = 0, min(column.Min, r.fill), max(column.Max, r.fill)
			}
			if imputes || r.offset != 0 || r.factor != 1 {
				column.Kind = table.Number
			}
			column.Min, column.Max = r.number(column.Min), r.number(column.Max)
			columns = append(columns, column)
		default:
			for _, name := range r.names {
				columns = append(columns, table.Column{Name: name, Max: 1})
			}
			if r.means != nil {
				describeMeans(columns[r.first:], r.means)
			}
		}
	}
	for c := range columns {
		if e.sparse {
			column := &columns[c]
			column.Min, column.Max = min(column.Min, 0), max(column.Max, 0)
		}
	}
	return columns
}

// describeMeans sets Min and Max of each target-encoded output column to the range of its per-category target
// means, over all folds.
func describeMeans(columns []table.Column, means [][]float32) {
	for k := range columns {
		c := &columns[k]
		c.Min, c.Max = means[0][k], means[0][k]
		for _, fold := range means {
			for i := k; i < len(fold); i += len(columns) {
				c.Min, c.Max = min(c.Min, fold[i]), max(c.Max, fold[i])
			}
		}
	}
}

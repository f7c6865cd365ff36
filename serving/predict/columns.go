package predict

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/tabular"
	"github.com/gorun-ml/gorun/worker/data"
	"github.com/gorun-ml/gorun/worker/data/npy"
	"github.com/gorun-ml/gorun/worker/data/parquet"
)

// arrayCells is an array whose columns are the model's, in its order.
type arrayCells struct {
	plan  *Plan
	array data.Column
}

func openArrayCells(p *Plan) (cells, error) {
	array, err := npy.Open(p.Input)
	if err != nil {
		return nil, err
	}
	if want := p.reader.Width(); array.Width() != want {
		return nil, fmt.Errorf("%s has %d numbers a row (shape %v), the model takes %d columns", p.Input, array.Width(), array.Shape, want)
	}
	p.Rows = array.Len()
	return arrayCells{p, array}, nil
}

func (a arrayCells) add(part int, to *tabular.Rows) error {
	values := make([]float32, a.array.Width())
	for row, hi := a.plan.span(part); row < hi; row++ {
		if err := a.array.Read(row, values); err != nil {
			return err
		}
		to.Next()
		for c, v := range values {
			if err := to.Number(c, v); err != nil {
				return a.plan.inRow(row, err)
			}
		}
	}
	return nil
}

// parquetCells is the columns of a Parquet file that go to the model. A list of numbers is a column for
// each: x[0], x[1] and so on.
type parquetCells struct {
	plan    *Plan
	columns []parquetColumn
	model   cursors
	kept    cursors
}

// parquetColumn says where the values of one of the model's columns are.
type parquetColumn struct {
	at            int // in the model's input
	selected      int // among the cursor's
	offset, width int // in a list
}

// kinds are those of the model's columns that take a leaf's numbers as they are. Others read its texts.
var kinds = map[parquet.Holds][]string{
	parquet.HoldsNumbers: {""}, parquet.HoldsBooleans: {"", "boolean"}, parquet.HoldsDates: {"date"}, parquet.HoldsTimes: {"time"},
}

func openParquetCells(p *Plan) (cells, error) {
	c, err := parquet.OpenCursor(p.Input)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", p.Input, err)
	}
	defer c.Close()
	var names []string
	for _, leaf := range c.Leaves {
		if leaf.List == 0 {
			names = append(names, leaf.Name)
		}
		for i := range leaf.List {
			names = append(names, leaf.Name+"["+strconv.Itoa(i)+"]")
		}
	}
	found, err := p.reader.Find(names)
	if err != nil {
		return nil, p.absent(err)
	}
	s := &parquetCells{plan: p}
	for k, leaf := range c.Leaves {
		width, before := max(leaf.List, 1), len(s.columns)
		for offset, at := range found[:width] {
			if at >= 0 {
				s.columns = append(s.columns, parquetColumn{at, len(s.model.chosen), offset, width})
			}
		}
		if found = found[width:]; len(s.columns) > before {
			at := s.columns[before].at
			texts := leaf.List == 0 && (p.reader.Categorical(at) || !slices.Contains(kinds[leaf.Holds], p.reader.Kind(at)))
			s.model.chosen = append(s.model.chosen, choice{k, texts})
		}
	}
	for _, name := range p.Keep {
		k := slices.IndexFunc(c.Leaves, func(l parquet.Leaf) bool { return l.Name == name })
		if k < 0 {
			return nil, fmt.Errorf("%s has no column %q to keep", p.Input, name)
		}
		s.kept.chosen = append(s.kept.chosen, choice{k, true})
	}
	p.Rows = c.Rows
	return s, nil
}

func (s *parquetCells) add(part int, to *tabular.Rows) error {
	lo, hi := s.plan.span(part)
	return s.model.read(s.plan.Input, lo, hi, func(c *parquet.Cursor) (err error) {
		for i := range hi - lo {
			to.Next()
			for _, column := range s.columns {
				if s.model.chosen[column.selected].texts {
					err = to.Text(column.at, c.Texts(column.selected)[i])
				} else {
					err = to.Number(column.at, c.Numbers(column.selected)[i*column.width+column.offset])
				}
				if err != nil {
					return s.plan.inRow(lo+i, err)
				}
			}
		}
		return nil
	})
}

// keep keeps the columns of the plan's Keep.
func (s *parquetCells) keep(part int, columns []string) ([]serving.Tensor, error) {
	lo, hi := s.plan.span(part)
	list := textColumns(columns, hi-lo)
	return list, s.kept.read(s.plan.Input, lo, hi, func(c *parquet.Cursor) error {
		for i := range list {
			for _, field := range c.Texts(i) {
				list[i].Data = serving.AppendString(list[i].Data, field)
			}
		}
		return nil
	})
}

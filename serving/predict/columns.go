package predict

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/gorun-ml/gorun/internal/formats/tablefile"
	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/tabular"
	"github.com/gorun-ml/gorun/worker/data"
	"github.com/gorun-ml/gorun/worker/data/npy"
	"github.com/gorun-ml/gorun/worker/data/parquet"
)

// arrayCells reads the input of a tabular model from a NumPy array whose columns are the model's columns, in order.
type arrayCells struct {
	plan  *Plan
	array data.Column
}

func openArrayCells(p *Plan) (cells, error) {
	path, err := p.file.Local()
	if err != nil {
		return nil, p.fail(err)
	}
	array, err := npy.Open(path)
	if err != nil {
		return nil, err
	}
	if want := p.reader.Width(); array.Width() != want {
		return nil, fmt.Errorf("%s has %d values per row (shape %v), the model takes %d columns", p.Input, array.Width(), array.Shape, want)
	}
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

// parquetCells reads a model's columns from a Parquet file. A list of numbers counts as one column per element:
// x[0], x[1] and so on.
type parquetCells struct {
	plan      *Plan
	columns   []parquetColumn
	model     cursors
	kept      cursors
	path      string
	partition []int // index in the model's input of each of the header's constants, or -1
	keeps     []int // index in the header's names of each kept column
	notes     []string
}

// parquetColumn locates the values of one of the model's columns in a Parquet file.
type parquetColumn struct {
	at            int // index in the model's input
	selected      int // index among the cursor's selected columns
	offset, width int // position within a list column

	percent string // % or ‰, if the file declares that unit
}

// set stores v as this column's value in the most recently added row. If the file declares the column's unit as %
// or ‰, set passes v as text with that sign appended.
func (c parquetColumn) set(to *tabular.Rows, v float32) error {
	if c.percent == "" || v != v {
		return to.Number(c.at, v)
	}
	return to.Literal(c.at, strconv.FormatFloat(float64(v), 'f', -1, 32)+c.percent)
}

// kinds lists, for each Parquet type, the kinds of model column that take its values as numbers. Other kinds parse
// the values as text.
var kinds = map[tablefile.Type][]string{
	tablefile.Number: {"", "clock"}, tablefile.Boolean: {"", "boolean"}, tablefile.Date: {"date"}, tablefile.Time: {"time"},
}

// undeclared maps the Parquet types that store integers with a time unit to their names in a warning. The warning
// is given if the model was trained on plain numbers in such a column, and so gets the stored integers.
var undeclared = map[tablefile.Type]string{tablefile.Duration: "durations", tablefile.Date: "dates", tablefile.Time: "times"}

// typeNotes returns the notes for the user about Parquet columns whose type differs from the training data's, such
// as dates read as integers. Its argument is the input's reader. Duplicates are removed.
func typeNotes(in any) (notes []string) {
	switch in := in.(type) {
	case *parquetCells:
		return in.notes
	case *joined:
		for _, r := range in.readers {
			notes = append(notes, typeNotes(r)...)
		}
	}
	slices.Sort(notes)
	return slices.Compact(notes)
}

func openParquetCells(p *Plan) (cells, error) {
	h := p.head
	found, err := p.reader.Find(h.Names)
	if err != nil {
		return nil, p.absent(err)
	}
	s := &parquetCells{plan: p, partition: found[h.Own():]}
	if s.path, err = p.file.Local(); err != nil {
		return nil, p.fail(err)
	}
	percents, err := h.Percentages()
	if err != nil {
		return nil, p.fail(err)
	}
	for k, e := range h.Leaves {
		at := found[k]
		if at < 0 {
			continue
		}
		if n := len(s.model.chosen); n == 0 || s.model.chosen[n-1].leaf != e.Leaf {
			t, declared := h.Reading(k, text.Format{Kind: text.Kind(p.reader.Kind(at)), Spelling: text.Spelling{Unit: p.reader.Unit(at)}})
			texts := !e.List && (p.reader.Categorical(at) || !slices.Contains(kinds[t], p.reader.Kind(at)))
			s.model.chosen = append(s.model.chosen, choice{e.Leaf, texts, declared})
			if noun := undeclared[h.Types[k]]; noun != "" && t == tablefile.Number && !declared && !p.reader.Categorical(at) {
				s.notes = append(s.notes, fmt.Sprintf("column %q has %s, but the model was trained on plain numbers there, "+
					"so it gets the stored integers", h.Names[k], noun))
			}
		}
		s.columns = append(s.columns, parquetColumn{at, len(s.model.chosen) - 1, e.Offset, e.Width, percents[h.Names[k]]})
	}
	for _, name := range p.Keep {
		k := text.Find(h.Names, name)
		if k < 0 {
			return nil, fmt.Errorf("%s has no column %q to keep", p.Input, name)
		}
		s.keeps = append(s.keeps, k)
		if k < h.Own() {
			// Converting to seconds would round nanoseconds.
			s.kept.chosen = append(s.kept.chosen, choice{h.Leaves[k].Leaf, true, h.Types[k] != tablefile.Duration})
		}
	}
	return s, nil
}

func (s *parquetCells) add(part int, to *tabular.Rows) error {
	lo, hi := s.plan.span(part)
	return s.model.read(s.plan.Input, s.path, lo, hi, func(c *parquet.Cursor) (err error) {
		for i := range hi - lo {
			if err := to.Fields(s.partition, s.plan.head.Constants); err != nil { // also starts the row
				return s.plan.inRow(lo+i, err)
			}
			for _, column := range s.columns {
				if s.model.chosen[column.selected].texts {
					err = to.Text(column.at, c.Texts(column.selected)[i])
				} else {
					err = column.set(to, c.Numbers(column.selected)[i*column.width+column.offset])
				}
				if err != nil {
					return s.plan.inRow(lo+i, err)
				}
			}
		}
		return nil
	})
}

// keep returns, as strings, the input columns that Plan.Keep copies to the output, for the rows of one part of the
// input.
func (s *parquetCells) keep(part int, columns []string) ([]serving.Tensor, error) {
	lo, hi := s.plan.span(part)
	list := textColumns(columns, hi-lo)
	return list, s.kept.read(s.plan.Input, s.path, lo, hi, func(c *parquet.Cursor) error {
		h, selected := s.plan.head, 0
		for i, k := range s.keeps {
			var fields []string
			if k < h.Own() {
				fields, selected = c.Texts(selected), selected+1
			} else {
				fields = slices.Repeat(h.Constants[k-h.Own():][:1], hi-lo)
			}
			for _, field := range fields {
				list[i].Data = serving.AppendString(list[i].Data, field)
			}
		}
		return nil
	})
}

package predict

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	"github.com/gorun-ml/gorun/internal/formats/tablefile"
	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/internal/rowinput"
	"github.com/gorun-ml/gorun/worker/data/parquet"
)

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
	shape   []int  // of a row, if the list is a whole model input; at is then that input's index
}

// set stores this column's value for row i of the cursor in the most recently added row. If the file declares the
// column's unit as % or ‰, set passes a number as text with that sign appended.
func (c parquetColumn) set(to *rowinput.Rows, from *parquet.Cursor, i int, texts bool) error {
	i = i*c.width + c.offset
	switch {
	case c.shape != nil && texts:
		t := serving.Tensor{Type: serving.BYTES, Shape: c.shape}
		for _, field := range from.Texts(c.selected)[i:][:c.width] {
			t.Data = serving.AppendString(t.Data, field)
		}
		return rowinput.SetArray(to, c.at, t, true)
	case c.shape != nil:
		data, _ := binary.Append(nil, binary.LittleEndian, from.Numbers(c.selected)[i:][:c.width]) // floats have a fixed size
		return rowinput.SetArray(to, c.at, serving.Tensor{Type: serving.FP32, Shape: c.shape, Data: data}, true)
	case texts:
		return to.Text(c.at, from.Texts(c.selected)[i])
	}
	v := from.Numbers(c.selected)[i]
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
func typeNotes(in cells) (notes []string) {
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
	found, err := p.bind()
	if err != nil {
		return nil, err
	}
	s := &parquetCells{plan: p, partition: found[h.Own():]}
	if s.path, err = p.file.Local(); err != nil {
		return nil, p.fail(err)
	}
	choose := s.chooseTyped
	if p.Tabular {
		choose = s.chooseTrained
	}
	if err := choose(found[:h.Own()]); err != nil {
		return nil, p.fail(err)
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

// chooseTyped selects the leaves that feed a model that is not from gorun learn. found holds the model's column for
// each of the file's. Numbers that would lose digits as float32 on their way to a wider input are read as text.
func (s *parquetCells) chooseTyped(found []int) error {
	p, leaves := s.plan, s.plan.head.Leaves
	used := make(map[int]bool)
	for k, at := range found {
		used[leaves[k].Leaf] = used[leaves[k].Leaf] || at >= 0
	}
	layouts, err := p.file.Layout(used)
	if err != nil {
		return err
	}
	for k := 0; k < len(found); k++ {
		if found[k] < 0 {
			continue
		}
		e, layout := leaves[k], layouts[leaves[k].Leaf]
		index, input, from, to := rowinput.InputOf(p.reader, found[k])
		wide := input.Type != serving.FP32 && !layout.Narrow && (e.Stored == tablefile.Number || e.Stored == tablefile.Time)
		chosen := choice{leaf: e.Leaf, texts: wide || e.Stored == tablefile.Text || input.Type == serving.BYTES}
		if n := len(s.model.chosen); n == 0 || s.model.chosen[n-1] != chosen {
			s.model.chosen = append(s.model.chosen, chosen)
		}
		c := parquetColumn{at: found[k], selected: len(s.model.chosen) - 1, offset: e.Offset, width: e.Width}
		if e.List && e.Offset == 0 && found[k] == from && (slices.Contains(input.Shape[1:], serving.Open) ||
			e.Width == to-from && found[k+e.Width-1] == to-1 && slices.IsSorted(found[k:k+e.Width])) {
			if c.at, c.shape, k = index, layout.Shape, k+e.Width-1; c.shape == nil {
				c.shape = []int{e.Width}
			}
			if (serving.Spec{Shape: append([]int{1}, c.shape...)}).Row() != e.Width {
				return fmt.Errorf("has rows of shape %v with %d values each", c.shape, e.Width)
			}
			if _, err := rowinput.Fit(input, c.shape); err != nil {
				return err
			}
		}
		s.columns = append(s.columns, c)
	}
	return nil
}

// chooseTrained is like chooseTyped for a model from gorun learn, which reads each leaf as it did in training.
func (s *parquetCells) chooseTrained(found []int) error {
	p, h := s.plan, s.plan.head
	percents, err := h.Percentages()
	if err != nil {
		return err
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
		s.columns = append(s.columns, parquetColumn{at, len(s.model.chosen) - 1, e.Offset, e.Width, percents[h.Names[k]], nil})
	}
	return nil
}

func (s *parquetCells) add(part int, to *rowinput.Rows) error {
	lo, hi := s.plan.span(part)
	return s.model.read(s.plan.Input, s.path, lo, hi, func(c *parquet.Cursor) error {
		for i := range hi - lo {
			if err := to.Fields(s.partition, s.plan.head.Constants); err != nil { // also starts the row
				return s.plan.inRow(lo+i, err)
			}
			for _, column := range s.columns {
				if err := column.set(to, c, i, s.model.chosen[column.selected].texts); err != nil {
					return s.plan.inRow(lo+i, err)
				}
			}
		}
		return nil
	})
}

func (s *parquetCells) keep(part int, _ []string) ([][]string, error) {
	lo, hi := s.plan.span(part)
	kept := make([][]string, len(s.keeps))
	return kept, s.kept.read(s.plan.Input, s.path, lo, hi, func(c *parquet.Cursor) error {
		h, selected := s.plan.head, 0
		for i, k := range s.keeps {
			if k >= h.Own() {
				kept[i] = slices.Repeat([]string{untyped(h.Constants[k-h.Own()])}, hi-lo)
				continue
			}
			for row := range hi - lo {
				value := c.Texts(selected)[row*h.Leaves[k].Width+h.Leaves[k].Offset]
				if t := h.Types[k]; value == "" {
					value = null
				} else if t != tablefile.Number && t != tablefile.Boolean || !json.Valid([]byte(value)) {
					value = quote(value)
				}
				kept[i] = append(kept[i], value)
			}
			selected++
		}
		return nil
	})
}

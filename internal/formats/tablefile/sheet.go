package tablefile

import (
	"cmp"
	"encoding/xml"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// A sheet holds the cells of a worksheet.
type sheet struct {
	*workbook
	rows       []row // by zero-based row number; the last is not empty
	merged     []area
	aggregates map[int]aggregate // by row
}

// sheetParser builds a sheet from the elements of its XML.
type sheetParser struct {
	sheet
	peek bool // stop after the first row with a value

	columnStyles [sheetColumns]uint16
	rowStyle     uint16
	number       int // of the current row, from 0
	cells        row

	column   int // of the current cell
	cell     cell
	cellType string
	stored   []byte
}

// readSheet reads the sheet in a part. If peek is set, it stops after the first row with a value.
func (w *workbook) readSheet(part string, peek bool) (*sheet, error) {
	p := &sheetParser{sheet: sheet{workbook: w, aggregates: map[int]aggregate{}}, peek: peek, number: -1}
	return &p.sheet, w.walk(part, p.start, p.end)
}

func attribute(attributes []xml.Attr, name string) string {
	for _, a := range attributes {
		if a.Name.Local == name {
			return a.Value
		}
	}
	return ""
}

// index returns a numeric attribute, or 0 if it is absent or invalid.
func index(attributes []xml.Attr, name string) uint16 {
	value := attribute(attributes, name)
	if value == "" {
		return 0
	}
	n, _ := strconv.ParseUint(value, 10, 16)
	return uint16(n)
}

func (p *sheetParser) start(name string, attributes []xml.Attr) (err error) {
	switch name {
	case "col":
		for k := max(index(attributes, "min"), 1); k <= min(index(attributes, "max"), sheetColumns); k++ {
			p.columnStyles[k-1] = index(attributes, "style")
		}
	case "row": // rows and cells without a position follow the previous one
		p.number, p.column, p.cells, p.rowStyle = p.number+1, -1, p.cells[:0], index(attributes, "s")
		if r := attribute(attributes, "r"); r != "" {
			_, p.number, err = parseReference("A" + r)
		}
	case "c":
		p.column++
		if r := attribute(attributes, "r"); r != "" {
			p.column, _, err = parseReference(r)
		}
		if p.column >= sheetColumns {
			return fmt.Errorf("row %d has more than %d cells", p.number+1, sheetColumns)
		}
		p.cell = cell{column: uint16(p.column), style: cmp.Or(index(attributes, "s"), p.rowStyle, p.columnStyles[p.column])}
		p.cellType, p.stored = attribute(attributes, "t"), p.stored[:0]
	case "mergeCell":
		var a area
		a, err = parseArea(attribute(attributes, "ref"))
		p.merged = append(p.merged, a)
	}
	return err
}

func (p *sheetParser) end(name string, content []byte) error {
	switch name {
	case "v", "t":
		p.stored = append(p.stored, content...)
	case "is":
		p.cellType = "inlineStr"
	case "f":
		p.cell.formula = true
		if a, ok := parseAggregate(string(content), p.column, p.number); ok && !p.aggregates[p.number].sum {
			p.aggregates[p.number] = a
		}
	case "c":
		return p.endCell()
	case "row":
		return p.endRow()
	}
	return nil
}

func (p *sheetParser) endCell() error {
	c, stored := p.cell, strings.TrimSpace(string(p.stored))
	x, err := strconv.ParseFloat(stored, 64)
	switch {
	case stored == "" && c.formula && p.cellType != "str": // which is the type of a formula whose result is a text
		c.kind = uncomputedCell
	case stored == "", p.cellType == "e":
		return nil
	case p.cellType == "s":
		if err != nil || !(x >= 0 && x < float64(p.shared)) {
			return fmt.Errorf("the text of cell %s is missing", cellName(p.column, p.number))
		}
		if strings.TrimSpace(p.texts[int(x)]) == "" {
			return nil
		}
		c.kind, c.value = textCell, x
	case p.cellType == "b":
		if c.kind = booleanCell; stored == "1" || strings.EqualFold(stored, "true") {
			c.value = 1
		}
	case err != nil, math.IsInf(x, 0), math.IsNaN(x), p.cellType != "" && p.cellType != "n":
		c.kind, c.value = textCell, float64(len(p.texts))
		p.texts = append(p.texts, unescapeCell(string(p.stored)))
	default:
		c.kind, c.value = numberCell, x
	}
	p.cells = append(p.cells, c)
	return nil
}

func (p *sheetParser) endRow() error {
	if len(p.cells) == 0 || p.number < 0 {
		return nil
	}
	if missing := p.number + 1 - len(p.rows); missing > 0 {
		p.rows = append(p.rows, make([]row, missing)...)
	}
	cells := slices.Concat(p.rows[p.number], p.cells)
	slices.SortStableFunc(cells, func(a, b cell) int { return cmp.Compare(a.column, b.column) })
	if p.rows[p.number] = cells; p.peek && cells.hasValue() {
		return errEnough
	}
	return nil
}

// style returns a cell's style. A workbook may have none.
func (s *sheet) style(c cell) style {
	if int(c.style) < len(s.styles) {
		return s.styles[c.style]
	}
	return style{}
}

// appendJSON appends a cell as a JSON value. See style.appendNumber for percent.
func (s *sheet) appendJSON(out []byte, c cell, percent bool) []byte {
	switch c.kind {
	case numberCell:
		return s.style(c).appendNumber(out, c.value, s.from1904, percent)
	case textCell:
		return appendQuoted(out, s.texts[int(c.value)])
	case booleanCell:
		return strconv.AppendBool(out, c.value != 0)
	}
	return append(out, "null"...)
}

// fields returns a row's cells in the given columns, as CSV would have them.
func (s *sheet) fields(r row, columns []int) []string {
	fields := make([]string, len(columns))
	for i, k := range columns {
		fields[i] = Cell(string(s.appendJSON(nil, r.at(k), false)))
	}
	return fields
}

// clearMerged removes the values that merged cells cover, which LibreOffice may keep.
func (s *sheet) clearMerged() {
	for _, a := range s.merged {
		for i := a.top; i <= min(a.bottom, len(s.rows)-1); i++ {
			r, left := s.rows[i], a.left
			if i == a.top {
				left++
			}
			s.rows[i] = slices.Delete(r, r.search(left), r.search(a.right+1))
		}
	}
	for len(s.rows) > 0 && len(s.rows[len(s.rows)-1]) == 0 {
		s.rows = s.rows[:len(s.rows)-1]
	}
}

// fillMerged copies the value of each merged cell that begins in a data row to all cells that it covers, as in
// pandas' MultiIndex. The data begin in row first, and use the given columns.
func (s *sheet) fillMerged(first int, columns []int) error {
	for _, a := range s.merged {
		if a.top < first || a.top >= len(s.rows) || s.rows[a.top].at(a.left).kind == emptyCell {
			continue
		}
		var copies row
		from, _ := slices.BinarySearch(columns, a.left)
		to, _ := slices.BinarySearch(columns, a.right+1)
		for _, k := range columns[from:to] {
			c := s.rows[a.top].at(a.left)
			c.column = uint16(k)
			copies = append(copies, c)
		}
		for i := a.top; i <= min(a.bottom, len(s.rows)-1); i++ {
			if err := s.budget.spend(cellBytes * len(copies)); err != nil {
				return err
			}
			r := s.rows[i]
			s.rows[i] = slices.Replace(r, r.search(a.left), r.search(a.right+1), copies...)
		}
	}
	return nil
}

// usedColumns returns the columns in which any of the rows has a cell.
func usedColumns(rows []row) (used []int) {
	var filled [sheetColumns]bool
	for _, r := range rows {
		for _, c := range r {
			filled[c.column] = true
		}
	}
	for k, is := range filled {
		if is {
			used = append(used, k)
		}
	}
	return used
}

package tablefile

import (
	"archive/zip"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/gorun-ml/gorun/internal/text"
)

// A sheetTable is the table in a worksheet, without its title and totals. It is read as JSON Lines, which are
// formatted on demand. Line n has the sheet's row n, so that messages name the right row.
type sheetTable struct {
	*sheet
	first   int          // first data row
	skipped map[int]bool // totals rows
	columns []int        // the sheet's columns that the table uses
	names   []string
	notes   []string

	keys    [][]byte // each name as a JSON key
	percent []bool   // whether each column's percentages are written as such
	empty   bool     // whether empty rows are kept
	starts  []int64  // offset of each row's line, followed by the total length
}

// readWorkbook reads the table in a workbook.
func (r *Reader) readWorkbook() (*sheetTable, error) {
	z, err := zip.OpenReader(r.Path)
	if err != nil {
		return nil, damagedWorkbook(err)
	}
	defer z.Close()
	w, err := openWorkbook(&z.Reader)
	if err != nil {
		return nil, err
	}
	t := &sheetTable{sheet: &sheet{}, skipped: map[int]bool{}, empty: r.options.Empty != text.SkipEmpty, starts: []int64{0}}
	part, hidden, err := w.choose(r.File)
	if err != nil || part == "" {
		return t, err
	}
	for _, name := range hidden {
		t.note("the hidden sheet %q is skipped", name)
	}
	if t.sheet, err = w.readSheet(part, false); err != nil {
		return nil, err
	}
	if t.clearMerged(); len(t.rows) == 0 {
		return t, nil
	}
	if err := t.findHeader(r.options.Names); err != nil {
		return nil, err
	}
	if err := t.dropTotals(); err != nil {
		return nil, err
	}
	if err := t.checkComputed(t.first, len(t.rows)); err != nil {
		return nil, err
	}
	if err := t.fillMerged(t.first, t.columns); err != nil {
		return nil, err
	}
	t.choosePercent(r.options.Percent)
	return t, t.measureLines()
}

func (t *sheetTable) note(format string, args ...any) {
	t.notes = append(t.notes, fmt.Sprintf(format, args...))
}

// sample returns up to n rows from row first on, as text.
func (t *sheetTable) sample(first, n int) (rows [][]string) {
	for _, r := range t.rows[first:min(first+n, len(t.rows))] {
		rows = append(rows, t.fields(r, t.columns))
	}
	return rows
}

// findHeader sets the table's columns, their names and the first data row. given holds the user's names for a table
// without a header.
func (t *sheetTable) findHeader(given []string) (err error) {
	t.columns = usedColumns(t.rows)
	top := slices.IndexFunc(t.rows, func(r row) bool { return len(r) > 0 })
	if len(given) > 0 {
		if t.names, err = named(given, len(t.columns)); err == nil && len(t.names) > len(t.columns) {
			err = fmt.Errorf("has %d columns, and --names has %d", len(t.columns), len(t.names))
		}
		t.first = top
		return err
	}
	// Rows with nothing to the right of the table's first column are headings.
	header := max(top, slices.IndexFunc(t.rows, func(r row) bool { return r.search(t.columns[0]+1) < len(r) }))
	if header += text.Title(t.sample(header, text.TitleSample)); header > top {
		title := Cell(string(t.appendJSON(nil, t.rows[top][0], true)))
		t.notes = append(t.notes, titleNote(title, "row", header))
		t.columns = usedColumns(t.rows[header:])
	}
	t.first = header + 1
	if err := t.checkComputed(header, header+1); err != nil {
		return err
	}
	t.names, err = t.headerNames(header)
	if slices.ContainsFunc(t.merged, func(a area) bool { return a.top == header && a.bottom > header }) || err != nil && twoRows(t.sample(header, sampled)) {
		return fmt.Errorf("has a header of two rows, %d and %d: join them into one row of names, or put an empty row below a title", header+1, header+2)
	}
	return err
}

// titleNote tells the user that a title was skipped. above is the number of rows or lines (unit) that precede the table.
func titleNote(title, unit string, above int) string {
	return fmt.Sprintf("the title %.40q is skipped: the table begins in %s %d", title, unit, above+1)
}

// headerNames returns the column names in the given row.
func (t *sheetTable) headerNames(header int) (names []string, err error) {
	var values []string // a text cell keeps its quotes here, so it does not parse as a number
	for _, k := range t.columns {
		values = append(values, string(t.appendJSON(nil, t.rows[header].at(k), false)))
	}
	rows := t.sample(header, 2)
	if text.Headless(values, rows[len(rows)-1]) {
		return nil, errors.New("begins with a row of numbers, not of names: name the columns in a row above it, or by --names")
	}
	for k, name := range rows[0] {
		if name = text.Clean(name); name == "" && k > 0 {
			return nil, fmt.Errorf("has values in a column without a name, after column %q: name it in cell %s, or remove it; "+
				"if row %d is a title, put an empty row below it", names[k-1], cellName(t.columns[k], header), header+1)
		}
		if slices.Contains(names, name) {
			return nil, fmt.Errorf("two columns are called %q: give each a unique name", name)
		}
		names = append(names, name)
	}
	return names, nil
}

// choosePercent decides in which columns percentages are written as such. See Options.Percent for wanted.
func (t *sheetTable) choosePercent(wanted func(column string, mixed bool) bool) {
	t.percent = make([]bool, len(t.columns))
	var percentages, others [sheetColumns]bool
	for _, r := range t.rows[t.first:] {
		for _, c := range r {
			if c.kind == numberCell && t.style(c).percent != 0 {
				percentages[c.column] = true
			} else if c.kind == numberCell && c.value != 0 {
				others[c.column] = true
			}
		}
	}
	for i, k := range t.columns {
		t.percent[i] = percentages[k] && wanted != nil && wanted(t.names[i], others[k])
		if percentages[k] && others[k] && !t.percent[i] {
			t.note("column %q has both percentages and plain numbers, so 45%% is read as the stored 0.45: give all of its cells one format", t.names[i])
		}
	}
}

// measureLines sets the offsets of the lines.
func (t *sheetTable) measureLines() error {
	for _, name := range t.names {
		t.keys = append(t.keys, append(appendQuoted(nil, name), ':'))
	}
	t.starts = slices.Grow(t.starts, len(t.rows))
	var line []byte
	for i := range t.rows {
		line = t.appendLine(line[:0], i)
		if err := t.budget.spend(len(line)); err != nil {
			return err
		}
		t.starts = append(t.starts, t.starts[i]+int64(len(line)))
	}
	return nil
}

// appendLine appends row i as a JSON object, or an empty line if the row is not data.
func (t *sheetTable) appendLine(line []byte, i int) []byte {
	if r := t.rows[i]; i >= t.first && (len(r) > 0 || t.empty && !t.skipped[i]) {
		line = append(line, '{')
		for k, column := range t.columns {
			line = append(t.appendJSON(append(line, t.keys[k]...), r.at(column), t.percent[k]), ',')
		}
		line[len(line)-1] = '}'
	}
	return append(line, '\n')
}

// ReadAt implements io.ReaderAt for the table's JSON Lines.
func (t *sheetTable) ReadAt(p []byte, offset int64) (n int, err error) {
	next, _ := slices.BinarySearch(t.starts, offset+1)
	var line []byte
	for i := next - 1; n < len(p); i++ {
		if i >= len(t.starts)-1 {
			return n, io.EOF
		}
		line = t.appendLine(line[:0], i)
		n += copy(p[n:], line[max(offset-t.starts[i], 0):])
	}
	return n, nil
}

// open returns a reader for the table's JSON Lines.
func (t *sheetTable) open() io.ReadSeekCloser {
	return section{io.NewSectionReader(t, 0, t.starts[len(t.starts)-1])}
}

type section struct{ *io.SectionReader }

func (section) Close() error { return nil }

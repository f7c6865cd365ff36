// Package csv reads numeric, class and text columns from CSV files:
//
//	table, err := csv.Open("iris.csv", csv.Options{})
//	x, err := table.Numbers("sepal length", "sepal width")
//	y, err := table.Classes("species")
//	set, err := data.New(x, y)
//
// Only the requested columns are kept in memory, with numbers stored as float32. Each request reads the file again.
// The separator and the text encoding are detected, so spreadsheet exports can be read unchanged.
package csv

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/internal/storage/mirror"
	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/worker/data"
)

// Options override what Open detects from the file.
type Options struct {
	Comma rune // field separator; 0 detects ',', ';', '|' or tab
	// Names are the column names for a file that has no header line.
	Names []string
	// Header treats the first line as the header even if it looks like a row of numbers.
	Header bool
	// Encoding is the text encoding, such as windows-1252. If it is empty, the encoding is detected.
	Encoding string
}

// A Table is a CSV file with named columns.
type Table struct {
	path    string
	local   string // path of the file on this host
	options Options
	form    text.Table
	names   []string
}

// Open detects the format of a CSV file and reads its header.
func Open(path string, o Options) (*Table, error) {
	t := &Table{path: path, options: o, names: slices.Clone(o.Names)}
	var err error
	if t.local, err = mirror.Local(path); err != nil {
		return nil, t.fail(err)
	}
	if err := t.open(t.detect); err != nil {
		return nil, err
	}
	for i, name := range t.names {
		if slices.Contains(t.names[:i], name) {
			return nil, t.fail(fmt.Errorf("two columns are named %q: give each a unique name", name))
		}
	}
	return t, nil
}

// detect determines the file's format and its column names.
func (t *Table) detect(f *os.File) (err error) {
	if t.form, err = text.SurveyTable(f, t.options.Encoding, t.options.Comma); err != nil {
		return err
	}
	rows, err := t.form.Rows(f, text.Place{})
	if err != nil {
		return err
	}
	first, err := rows.Header()
	if errors.Is(err, io.EOF) {
		return errors.New("is empty")
	}
	if err != nil || len(t.names) > 0 {
		return err
	}
	t.names = first
	if t.options.Header {
		return nil
	}
	second, err := rows.Read()
	if err != nil {
		return nil // the error is reported when the rows are read
	}
	if text.Headless(first, second) {
		return fmt.Errorf("line 1 is a row of numbers (%s), not a header: "+
			"add a header line or set Options.Names; if it is the header, set Options.Header",
			shorten(strings.Join(first, ", ")))
	}
	return nil
}

// shorten truncates text so that an error message fits on one line.
func shorten(text string) string {
	if len(text) > 40 {
		return strings.ToValidUTF8(text[:40], "") + " …"
	}
	return text
}

// Names returns the column names.
func (t *Table) Names() []string { return slices.Clone(t.names) }

// Numbers reads the named numeric columns into one data column, with one value per CSV column in each sample. With
// no arguments, it reads all columns.
func (t *Table) Numbers(columns ...string) (*data.Numbers, error) {
	return t.numbers(columns, false)
}

// NumbersOrNaN is like Numbers, but returns NaN for missing values, such as an empty field or "n/a". Use data.Fill
// to replace them.
func (t *Table) NumbersOrNaN(columns ...string) (*data.Numbers, error) {
	return t.numbers(columns, true)
}

func (t *Table) numbers(columns []string, gaps bool) (*data.Numbers, error) {
	if len(columns) == 0 {
		columns = t.names
	}
	at, err := t.find(columns)
	if err != nil {
		return nil, err
	}
	n := &data.Numbers{Each: len(at), Names: slices.Clone(columns)}
	marks := make([]text.Decimals, len(at))
	err = t.rows(func(rows *text.Rows, fields []string) error {
		for i, k := range at {
			field := strings.TrimSpace(fields[k])
			v, err := strconv.ParseFloat(field, 32)
			switch {
			case err == nil && !math.IsNaN(v) && !math.IsInf(v, 0):
				if !t.form.Commas() {
					marks[i].See(field, rows.Line(k))
				}
			case gaps && text.Missing(field):
				v = math.NaN()
			default:
				if v, err = parseLocalized(&marks[i], field, rows.Line(k)); err != nil {
					return fmt.Errorf("line %d, column %q: %w", rows.Line(k), t.names[k], err)
				}
			}
			n.Values = append(n.Values, float32(v))
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	for i, m := range marks {
		if err := m.Mixed(); err != nil {
			return nil, t.fail(fmt.Errorf("column %q: %w", columns[i], err))
		}
	}
	if err := text.Differ(marks); err != nil {
		return nil, t.fail(err)
	}
	return n, nil
}

// parseLocalized parses a number that strconv rejects, such as one with a decimal comma.
func parseLocalized(marks *text.Decimals, field string, line int) (float64, error) {
	if text.Missing(field) {
		return 0, fmt.Errorf("%q is not a number: fill it in, or read the column with NumbersOrNaN and data.Fill", field)
	}
	marks.See(field, line)
	plain, err := text.Parse(field).Digits()
	if err != nil {
		return 0, fmt.Errorf("%w: fix the value, or omit the column", err)
	}
	v, err := strconv.ParseFloat(plain, 32)
	if err != nil || math.IsInf(v, 0) {
		return 0, fmt.Errorf("%q is out of range for float32: fix the value, or omit the column", field)
	}
	return v, nil
}

// Classes reads a column of labels and converts each to its index in names. If names is empty, the classes are the
// column's distinct labels, sorted as by data.ClassNames. To read a test set, pass the class names of the training
// set. An empty field is a valid class only if names contains "".
func (t *Table) Classes(column string, names ...string) (*data.Classes, error) {
	at, err := t.find([]string{column})
	if err != nil {
		return nil, err
	}
	var texts []string
	var lines []int
	if err := t.rows(func(rows *text.Rows, fields []string) error {
		field, line := text.Clean(fields[at[0]]), rows.Line(at[0])
		if text.NoClass(field) && !slices.Contains(names, field) {
			return fmt.Errorf("line %d, column %q: %q is a missing value, not a class: "+
				"fill it in, remove the line, or add %[3]q to the class list", line, t.names[at[0]], field)
		}
		texts = append(texts, strings.Clone(field))
		lines = append(lines, line)
		return nil
	}); err != nil {
		return nil, err
	}
	if len(names) == 0 {
		names = data.ClassNames(texts)
	}
	c, bad, err := data.NewClasses(texts, names)
	switch {
	case err != nil && c == nil && bad < len(lines):
		return nil, t.fail(fmt.Errorf("line %d, column %q: %w", lines[bad], column, err))
	case err != nil:
		return nil, t.fail(err)
	}
	return c, nil
}

// Texts returns the unmodified fields of a column, for example to pass them to a tokenizer.
func (t *Table) Texts(column string) ([]string, error) {
	at, err := t.find([]string{column})
	if err != nil {
		return nil, err
	}
	var texts []string
	if err := t.rows(func(_ *text.Rows, fields []string) error {
		texts = append(texts, strings.Clone(fields[at[0]]))
		return nil
	}); err != nil {
		return nil, err
	}
	return texts, nil
}

// find returns the positions of the named columns.
func (t *Table) find(columns []string) (at []int, err error) {
	for _, name := range columns {
		k := text.Find(t.names, name)
		if k < 0 {
			return nil, t.fail(fmt.Errorf("has no column %q, only %q", name, t.names))
		}
		at = append(at, k)
	}
	return at, nil
}

// rows calls do for each row after the header.
func (t *Table) rows(do func(rows *text.Rows, fields []string) error) error {
	return t.open(func(f *os.File) error {
		rows, err := t.form.Rows(f, text.Place{})
		if err != nil {
			return err
		}
		if len(t.options.Names) == 0 {
			if _, err := rows.Header(); err != nil {
				return err
			}
		} else {
			rows.Expect(len(t.names))
		}
		for n := 0; ; n++ {
			fields, err := rows.Read()
			switch {
			case errors.Is(err, io.EOF) && n == 0:
				return errors.New("has no rows")
			case errors.Is(err, io.EOF):
				return nil
			case err != nil:
				return err
			}
			if err := do(rows, fields); err != nil {
				return err
			}
		}
	})
}

// open opens the file and passes it to do. It adds the file name to errors.
func (t *Table) open(do func(f *os.File) error) error {
	f, err := os.Open(t.local)
	if err == nil {
		defer f.Close()
		err = do(f)
	}
	var p *os.PathError
	if errors.As(err, &p) {
		err = p.Err
	}
	if err != nil {
		return t.fail(err)
	}
	return nil
}

func (t *Table) fail(err error) error { return fmt.Errorf("data file %s: %w", t.path, err) }

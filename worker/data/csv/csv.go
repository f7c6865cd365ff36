// Package csv reads tables of numbers and classes from text:
//
//	table, err := csv.Open("iris.csv", csv.Options{})
//	x, err := table.Numbers("sepal length", "sepal width")
//	y, err := table.Classes("species")
//	set, err := data.New(x, y)
//
// Only what is asked for is kept in memory, as float32: the file is read once for each question.
// Separator and encoding are found out, so files of spreadsheets can be read as they are.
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

	"github.com/gorun-ml/gorun/internal/mirror"
	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/worker/data"
)

// Options are what a file doesn't say of itself.
type Options struct {
	Comma rune // between fields; 0 means that which the file has: ',', ';', '|' or a tab
	// Names are the columns' names where the first line is no header.
	Names []string
	// Header says that the first line is one, though it looks like a row of numbers.
	Header bool
	// Encoding is that of the text, such as windows-1252, where it isn't found out.
	Encoding string
}

// Table is a file whose columns have names.
type Table struct {
	path    string
	local   string // where it is on this host
	options Options
	form    text.Table
	names   []string
}

// Open reads the header of a file.
func Open(path string, o Options) (*Table, error) {
	t := &Table{path: path, options: o, names: slices.Clone(o.Names)}
	var err error
	if t.local, err = mirror.Local(path); err != nil {
		return nil, t.fail(err)
	}
	if err := t.open(t.survey); err != nil {
		return nil, err
	}
	for i, name := range t.names {
		if slices.Contains(t.names[:i], name) {
			return nil, t.fail(fmt.Errorf("two columns are called %q: give each a name of its own", name))
		}
	}
	return t, nil
}

// survey finds out how the table is written, and its columns' names.
func (t *Table) survey(f *os.File) (err error) {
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
		return nil // who reads the rows is told why
	}
	if text.Headless(first, second) {
		return fmt.Errorf("line 1 is a row of numbers (%s), not of names: name the columns in a line above it, or in Options.Names; if it is the header, set Options.Header", shorten(strings.Join(first, ", ")))
	}
	return nil
}

// shorten keeps a message in a line.
func shorten(text string) string {
	if len(text) > 40 {
		return strings.ToValidUTF8(text[:40], "") + " …"
	}
	return text
}

// Names are those of the columns.
func (t *Table) Names() []string { return slices.Clone(t.names) }

// Numbers are columns of numbers, side by side; all, if none is named.
func (t *Table) Numbers(columns ...string) (*data.Numbers, error) {
	return t.numbers(columns, false)
}

// NumbersOrNaN are columns of numbers, with NaN where an empty field or a word such as n/a says
// that one is missing. Give them to data.Fill.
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
				if v, err = respelled(&marks[i], field, rows.Line(k)); err != nil {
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

// respelled is a number that is not written as in a program.
func respelled(marks *text.Decimals, field string, line int) (float64, error) {
	if text.Missing(field) {
		return 0, fmt.Errorf("%q is no number: fill it in, or read the column by NumbersOrNaN and data.Fill", field)
	}
	marks.See(field, line)
	plain, err := text.Parse(field).Digits()
	if err != nil {
		return 0, fmt.Errorf("%w: mend it, or leave the column out", err)
	}
	v, err := strconv.ParseFloat(plain, 32)
	if err != nil || math.IsInf(v, 0) {
		return 0, fmt.Errorf("%q is no number that float32 has: mend it, or leave the column out", field)
	}
	return v, nil
}

// Classes are the texts of a column, numbered by their place in names or, without any, in the
// order of all that occur. Name the training set's classes to read those of a test set. An empty
// field is a class only if "" is among the names.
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
			return fmt.Errorf("line %d, column %q: %q is no class, but a missing value: fill it in, remove the line, or name %[3]q among the classes", line, t.names[at[0]], field)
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

// Texts are the fields of a column as they are written, for a tokenizer.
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

// find is the columns' places.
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

// rows calls do for all rows but the header.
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

// open opens the file for do. Errors name it.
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

package predict

import (
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/internal/formats/tablefile"
	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/serving"
)

// A source reads the input of a batch prediction as tensors, for a model that is not tabular.
type source interface {
	// read returns the model's input tensors for the given part, a range of up to PartRows rows.
	read(part int) ([]serving.Tensor, error)
}

// scan counts the input's rows and finds where each part (see PartRows) begins. It reads the whole input, so that
// unreadable data is reported before any prediction is computed.
func (p *Plan) scan(specs []serving.Spec) error {
	return p.scanFiles(func(f *Plan) (err error) {
		switch f.file.Format {
		case tablefile.CSV:
			return f.scanCSV(specs)
		case tablefile.JSONL:
			return f.scanJSONL(specs)
		case tablefile.Libsvm:
			return fmt.Errorf("%s is libsvm, which only models from gorun learn accept: give the rows as CSV, JSON Lines, Parquet or NPY", f.Input)
		}
		if f.opened, err = openTable(f, specs); err == nil {
			f.Rows = f.opened.rows
		}
		return err
	})
}

// Rows reads all rows of a file as model inputs, in batches of at most PartRows.
func Rows(path string, columns []string, specs []serving.Spec) ([][]serving.Tensor, error) {
	p := &Plan{Input: path, Columns: columns}
	if err := p.scan(specs); err != nil {
		return nil, err
	}
	return p.batches(specs)
}

// batches reads all rows of the plan's input as model inputs, in batches of at most PartRows. The input must
// already have been scanned.
func (p *Plan) batches(specs []serving.Spec) ([][]serving.Tensor, error) {
	if len(p.Guessed) > 0 {
		return nil, fmt.Errorf("%s names none of the model's inputs: specify the input columns, in the model's order", p.Input)
	}
	s, err := openInput(p, specs)
	if err != nil {
		return nil, err
	}
	batches := make([][]serving.Tensor, p.Parts())
	for part := range batches {
		if batches[part], err = s.read(part); err != nil {
			return nil, err
		}
	}
	return batches, nil
}

func openInput(p *Plan, specs []serving.Spec) (source, error) {
	if err := p.reopen(); err != nil {
		return nil, err
	}
	if p.Files != nil {
		return openJoined(p, func(f *Plan) (source, error) { return openInput(f, specs) })
	}
	switch p.file.Format {
	case tablefile.CSV:
		return openCSV(p, specs)
	case tablefile.JSONL:
		return &jsonlSource{p, specs}, nil
	}
	if p.opened != nil {
		return p.opened, nil
	}
	return openTable(p, specs)
}

// widthError reports a table whose column count differs from the row size of the model's only input.
type widthError struct {
	path    string
	columns int
	input   string
	numbers int
}

// Error describes the mismatch and the remedy.
func (e *widthError) Error() string {
	return fmt.Sprintf("%s has %d columns, a row of the model's input %s has %d values: choose them with --columns", e.path, e.columns, e.input, e.numbers)
}

// columnNames returns the default column name of each element of a row: x, or x.0, x.1 and so on.
func columnNames(specs []serving.Spec) (names []string) {
	for _, s := range specs {
		if s.Row() == 1 {
			names = append(names, s.Name)
			continue
		}
		for i := range s.Row() {
			names = append(names, fmt.Sprintf("%s.%d", s.Name, i))
		}
	}
	return names
}

// includes reports whether names contains every wanted name.
func includes(names, wanted []string) bool {
	return !slices.ContainsFunc(wanted, func(name string) bool { return text.Find(names, name) < 0 })
}

// choose maps each element of the model's input row to a column of a table, and returns the column indexes. names
// is the table's header, and asked holds the columns that the user listed. If the user listed none, choose uses the
// columns that are named after the model's inputs (x, or x.0, x.1 and so on). Failing that, it uses all columns if
// the model has one input.
func choose(path string, names, asked []string, specs []serving.Spec) (at []int, err error) {
	for _, s := range specs {
		if slices.Contains(s.Shape[1:], serving.Open) {
			return nil, fmt.Errorf("input %s of the model has variable-length rows: give the rows as .jsonl", s.Name)
		}
	}
	called := columnNames(specs)
	total := len(called)
	if len(asked) == 0 {
		there := func(name string) bool { return text.Find(names, name) >= 0 }
		missing := slices.IndexFunc(called, func(name string) bool { return !there(name) })
		switch {
		case missing < 0:
			asked = called
		case slices.ContainsFunc(called, there): // the order cannot be assumed
			return nil, fmt.Errorf("%s has columns named after the model's inputs, but no %s: choose them with --columns", path, called[missing])
		case len(specs) == 1 && len(names) == total:
			asked = names
		case len(specs) == 1:
			return nil, &widthError{path, len(names), specs[0].Name, total}
		default:
			return nil, fmt.Errorf("%s has no columns %s … named after the model's inputs: choose them with --columns", path, called[0])
		}
	}
	if len(asked) != total {
		return nil, fmt.Errorf("--columns names %d columns, a row of the model's inputs has %d values", len(asked), total)
	}
	for _, name := range asked {
		k := text.Find(names, name)
		if k < 0 {
			return nil, fmt.Errorf("%s has no column %q, only %q", path, name, names)
		}
		at = append(at, k)
	}
	return at, nil
}

// empty returns tensors shaped for the given number of rows, without data.
func empty(specs []serving.Spec, rows int) []serving.Tensor {
	in := make([]serving.Tensor, len(specs))
	for k, s := range specs {
		in[k] = serving.Tensor{Name: s.Name, Type: s.Type, Shape: slices.Clone(s.Shape)}
		in[k].Shape[0] = rows
	}
	return in
}

// adopt sets p.Columns, the input columns that feed a non-tabular model, if the user listed none. names holds the
// input file's column names or JSON keys. If these include any column that the model was trained on, adopt selects
// all training columns in their original order. Missing ones are reported later. If the bundle records no training
// columns, adopt selects all columns except those in p.Keep.
func (p *Plan) adopt(names []string, specs []serving.Spec) error {
	if p.Tabular || len(p.Columns) > 0 || names == nil || includes(names, columnNames(specs)) {
		return nil
	}
	there := func(c string) bool { return text.Find(names, c) >= 0 }
	switch {
	case slices.ContainsFunc(p.trained, there):
		p.Columns = p.trained
	case len(p.trained) > 0 && !counted(names):
		return fmt.Errorf("%s has none of the columns that the model was trained with, %q …: "+
			"rename the columns, or choose others with --columns", p.Input, p.trained[0])
	case len(p.Keep) > 0 && len(specs) == 1:
		rest := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return text.Find(p.Keep, name) >= 0 })
		if total := specs[0].Row(); len(rest) == total {
			p.Columns = rest
		} else if len(names) == total {
			return &widthError{p.Input, len(rest), specs[0].Name, total}
		}
	}
	return nil
}

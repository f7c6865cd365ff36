package predict

import (
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/internal/tablefile"
	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/serving"
)

// source reads the rows of an input.
type source interface {
	// read is the model's inputs for the rows of a part, in order.
	read(part int) ([]serving.Tensor, error)
}

// survey counts the rows of the input and finds where its parts begin. It reads all of it, so
// that what can't be read is known before anything is computed.
func (p *Plan) survey(specs []serving.Spec) error {
	return p.surveyFiles(func(f *Plan) (err error) {
		switch f.file.Format {
		case tablefile.CSV:
			return f.surveyCSV(specs)
		case tablefile.JSONL:
			return f.surveyJSONL(specs)
		case tablefile.Libsvm:
			return fmt.Errorf("%s is libsvm, which only a model of gorun learn takes: give the rows as CSV, JSON Lines, Parquet or NPY", f.Input)
		}
		if f.opened, err = openTable(f, specs); err == nil {
			f.Rows = f.opened.rows
		}
		return err
	})
}

// Rows reads all rows of a file as a model takes them, in batches of at most PartRows.
func Rows(path string, columns []string, specs []serving.Spec) ([][]serving.Tensor, error) {
	p := &Plan{Input: path, Columns: columns}
	if err := p.survey(specs); err != nil {
		return nil, err
	}
	return p.batches(specs)
}

// batches reads all rows of an input that has been surveyed.
func (p *Plan) batches(specs []serving.Spec) ([][]serving.Tensor, error) {
	if len(p.Guessed) > 0 {
		return nil, fmt.Errorf("%s names none of the model's inputs: say which of its columns go to the model, in its order", p.Input)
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

// widthError is a table with more or fewer columns than a row of the model's only input has
// numbers.
type widthError struct {
	path    string
	columns int
	input   string
	numbers int
}

// Error says what to do.
func (e *widthError) Error() string {
	return fmt.Sprintf("%s has %d columns, a row of the model's input %s has %d numbers: choose them with --columns", e.path, e.columns, e.input, e.numbers)
}

// called is what a table's columns are called for each number of a row: x or x.0, x.1 and so on.
func called(specs []serving.Spec) (names []string) {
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

// includes reports whether all that are wanted are among the names.
func includes(names, wanted []string) bool {
	return !slices.ContainsFunc(wanted, func(name string) bool { return text.Find(names, name) < 0 })
}

// choose finds the columns of a table that go to the model, as many as its inputs have numbers
// in a row: those that were asked for; or those that are called like the inputs, x or x.0, x.1
// and so on; or all, of a model with one input.
func choose(path string, names, asked []string, specs []serving.Spec) (at []int, err error) {
	for _, s := range specs {
		if slices.Contains(s.Shape[1:], serving.Open) {
			return nil, fmt.Errorf("input %s of the model has rows of any length: give the rows as .jsonl", s.Name)
		}
	}
	called := called(specs)
	total := len(called)
	if len(asked) == 0 {
		there := func(name string) bool { return text.Find(names, name) >= 0 }
		missing := slices.IndexFunc(called, func(name string) bool { return !there(name) })
		switch {
		case missing < 0:
			asked = called
		case slices.ContainsFunc(called, there): // their order may be any
			return nil, fmt.Errorf("%s has columns that are called like the model's inputs, but no %s: choose them with --columns", path, called[missing])
		case len(specs) == 1 && len(names) == total:
			asked = names
		case len(specs) == 1:
			return nil, &widthError{path, len(names), specs[0].Name, total}
		default:
			return nil, fmt.Errorf("%s has no columns %s …, as the model's inputs are called: choose them with --columns", path, called[0])
		}
	}
	if len(asked) != total {
		return nil, fmt.Errorf("--columns names %d columns, a row of the model's inputs has %d numbers", len(asked), total)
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

// empty is tensors for so many rows, without data.
func empty(specs []serving.Spec, rows int) []serving.Tensor {
	in := make([]serving.Tensor, len(specs))
	for k, s := range specs {
		in[k] = serving.Tensor{Name: s.Name, Type: s.Type, Shape: slices.Clone(s.Shape)}
		in[k].Shape[0] = rows
	}
	return in
}

// adopt takes the columns that the bundle names, in its order, if a table or an object has any of them:
// those that it lacks are missed by name. Where the bundle names none, columns that are only kept don't go
// to the model.
func (p *Plan) adopt(names []string, specs []serving.Spec) error {
	if p.Tabular || len(p.Columns) > 0 || names == nil || includes(names, called(specs)) {
		return nil
	}
	there := func(c string) bool { return text.Find(names, c) >= 0 }
	switch {
	case slices.ContainsFunc(p.trained, there):
		p.Columns = p.trained
	case len(p.trained) > 0 && !counted(names):
		return fmt.Errorf("%s has none of the columns that the model was trained with, %q …: call them so, or choose others with --columns", p.Input, p.trained[0])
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

package predict

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/internal/rowinput"
)

// adoptInputs sets the plan up to read its input for a model that is not from gorun learn.
func (p *Plan) adoptInputs(specs []serving.Spec) (err error) {
	o := rowinput.Options{Columns: p.trained, Missing: p.Missing, Complete: !p.testSet}
	if p.Bundle != "" { // only a batch job has the flag
		o.Remedy = ", or set a replacement with --missing"
	}
	p.reader, err = rowinput.New(specs, o)
	if err != nil || len(p.Columns) == 0 {
		return err
	}
	return p.reader.Rename(p.Columns)
}

// scan counts the input's rows, finds where each part (see PartRows) begins, and opens the input for a model that is
// not from gorun learn.
func (p *Plan) scan(specs []serving.Spec) (err error) {
	if err := p.adoptInputs(specs); err != nil {
		return err
	}
	if err := p.scanFiles((*Plan).countCells); err != nil {
		return err
	}
	p.cells, err = openCells(p)
	return err
}

// Rows reads all rows of a file as model inputs, in batches of at most PartRows.
func Rows(path string, columns []string, specs []serving.Spec) ([][]serving.Tensor, error) {
	p := &Plan{Input: path, Columns: columns}
	if err := p.scan(specs); err != nil {
		return nil, err
	}
	return p.batches()
}

// batches reads all rows of the plan's input as model inputs, in batches of at most PartRows. The input must
// already have been scanned.
func (p *Plan) batches() (batches [][]serving.Tensor, err error) {
	if len(p.Guessed) > 0 {
		return nil, fmt.Errorf("%s names none of the model's inputs: specify the input columns, in the model's order", p.Input)
	}
	batches = make([][]serving.Tensor, p.Parts())
	for part := range batches {
		if batches[part], err = p.tensors(p.cells, part); err != nil {
			return nil, err
		}
	}
	return batches, nil
}

// tensors reads one part (see PartRows) of the input as model inputs.
func (p *Plan) tensors(in cells, part int) ([]serving.Tensor, error) {
	rows, err := p.collect(in, part)
	if err != nil {
		return nil, err
	}
	return rows.Input(0, rows.Len(), nil), nil
}

// bind returns the model's column, or -1, for each column in the header of the plan's file. Kept columns are taken
// only by name. So are Hive partition keys, unless the file is too narrow without them.
func (p *Plan) bind() ([]int, error) {
	all, outer := p.notPositional()
	at, err := rowinput.Bind(p.reader, p.head.Names, all)
	if errors.As(err, new(*rowinput.WidthError)) {
		at, err = rowinput.Bind(p.reader, p.head.Names, outer)
	}
	return at, p.absent(err)
}

// notPositional returns the kept and label columns with all partition keys, and with only those from outside the
// directory that the user named. It omits keys that are also columns of the file.
func (p *Plan) notPositional() (all, outer []string) {
	all, outer = slices.Concat(p.Keep, p.label), slices.Concat(p.Keep, p.label)
	for _, key := range p.file.Partition {
		if slices.Contains(p.head.Names[:p.head.Own()], key.Name) || slices.Contains(p.OwnKeys, key.Name) {
			continue
		}
		if all = append(all, key.Name); key.Outer {
			outer = append(outer, key.Name)
		}
	}
	return all, outer
}

// checkMissing validates the --missing values against a model's inputs.
func checkMissing(missing []string, specs []serving.Spec) error {
	numbers := 0
	for _, s := range specs {
		if len(missing) > 1 && slices.Contains(s.Shape[1:], serving.Open) {
			return fmt.Errorf("--missing has %d values, but model input %s has variable-length rows: give a single value", len(missing), s.Name)
		}
		numbers += s.Row()
	}
	if n := len(missing); n > 1 && n != numbers {
		return fmt.Errorf("--missing has %d values, but an input row has %d: give one for all columns or one per column", n, numbers)
	}
	for _, m := range missing {
		if v, err := strconv.ParseFloat(m, 64); err != nil || math.IsInf(v, 0) {
			return fmt.Errorf("--missing %q is not a number: give a number, or nan if the model handles missing values", m)
		}
	}
	return nil
}

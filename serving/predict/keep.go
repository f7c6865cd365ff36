package predict

import (
	"encoding/json"
	"slices"
	"strconv"

	"github.com/gorun-ml/gorun/internal/formats/tablefile"
	"github.com/gorun-ml/gorun/serving"
)

// Kept cells travel from the input to the output as JSON values, so that numbers, strings and nulls stay apart.
const null = "null"

// isInteger reports whether a cell is an int64 that prints the same again, unlike 007 or +7.
func isInteger(field string) bool {
	n, err := strconv.ParseInt(field, 10, 64)
	return err == nil && strconv.FormatInt(n, 10) == field
}

func quote(field string) string {
	quoted, _ := json.Marshal(field) // a string always marshals
	return string(quoted)
}

// untyped returns the JSON value for a cell of a format without types, such as CSV.
func untyped(field string) string {
	switch {
	case field == "":
		return null
	case isInteger(field):
		return field
	}
	return quote(field)
}

// A keptType is the type of a kept column in the output. A column has the largest type among its cells.
type keptType uint8

const (
	keptIntegers keptType = iota
	keptValues            // JSON's other numbers, booleans and arrays, which are strings in Parquet
	keptStrings
)

// scanKept reads the input until it knows the type of each kept column.
func (p *Plan) scanKept(in cells) ([]keptType, error) {
	types := make([]keptType, len(p.Keep))
	for part := 0; part < p.Parts() && len(types) > 0 && slices.Min(types) < keptStrings; part++ {
		kept, err := in.keep(part, p.Keep)
		if err != nil {
			return nil, err
		}
		for i, column := range kept {
			for _, value := range column {
				if value[0] == '"' {
					types[i] = keptStrings
				} else if value != null && !isInteger(value) {
					types[i] = max(types[i], keptValues)
				}
			}
		}
	}
	return types, nil
}

// keptTensors returns the kept columns of one part (see PartRows) for the worker's encoder: as text for CSV, and
// otherwise as JSON values of the column's type.
func (w *Worker) keptTensors(part int) ([]serving.Tensor, error) {
	if len(w.plan.Keep) == 0 {
		return nil, nil
	}
	kept, err := w.cells.keep(part, w.plan.Keep)
	if err != nil {
		return nil, err
	}
	list := empty(w.plan.kept(), len(kept[0]))
	for i, column := range kept {
		for _, value := range column {
			if w.plan.keptTypes == nil {
				value = tablefile.Cell(value)
			} else if w.plan.keptTypes[i] == keptStrings && value[0] != '"' && value != null {
				value = quote(value)
			}
			list[i].Data = serving.AppendString(list[i].Data, value)
		}
	}
	return list, nil
}

// checkKeep returns an error if the input lacks a column in p.Keep. It runs before any prediction is computed.
func (p *Plan) checkKeep() (err error) {
	if len(p.Keep) > 0 {
		_, err = p.cells.keep(0, p.Keep)
	}
	return err
}

// toKeep returns the suffix " to keep" for an error about a column in p.Keep, as in `has no column "id" to keep`.
// It returns "" if p.Keep is empty, which is the case when the function [Column] reads a column.
func (p *Plan) toKeep() string {
	if len(p.Keep) == 0 {
		return ""
	}
	return " to keep"
}

// kept returns the specs of the input columns that p.Keep copies to the output.
func (p *Plan) kept() (list []serving.Spec) {
	for _, name := range p.Keep {
		list = append(list, serving.Spec{Name: name, Type: serving.BYTES, Shape: []int{serving.Open}})
	}
	return list
}

// empty returns tensors shaped for the given number of rows, without data.
func empty(specs []serving.Spec, rows int) []serving.Tensor {
	in := make([]serving.Tensor, len(specs))
	for k, s := range specs {
		in[k] = serving.Tensor{Name: s.Name, Type: s.Type, Shape: append([]int{rows}, s.Shape[1:]...)}
	}
	return in
}

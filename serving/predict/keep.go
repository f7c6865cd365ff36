package predict

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/internal/formats/tablefile"
	"github.com/gorun-ml/gorun/serving"
)

// A columnCopier is a source whose columns can be copied unchanged to the output, next to the predictions.
type columnCopier interface {
	// keep returns the named input columns as strings, for the given part (a range of up to PartRows rows).
	keep(part int, columns []string) ([]serving.Tensor, error)
}

// checkKeep returns an error if the input reader s cannot copy the columns in p.Keep to the output. It runs before
// any prediction is computed.
func (p *Plan) checkKeep(s any) error {
	if len(p.Keep) == 0 {
		return nil
	}
	k, ok := s.(columnCopier)
	if !ok {
		return p.cannotKeep()
	}
	_, err := k.keep(0, p.Keep)
	return err
}

func (p *Plan) cannotKeep() error {
	if p.Tabular {
		return fmt.Errorf("%s: an array has no columns to keep", p.Input)
	}
	return fmt.Errorf("%s: columns can be kept only from .csv, .tsv and .jsonl files", p.Input)
}

// toKeep returns the suffix " to keep" for an error about a column in p.Keep, as in `has no column "id" to keep`.
// It returns "" if p.Keep is empty, which is the case when the function [Column] reads a column.
func (p *Plan) toKeep() string {
	if len(p.Keep) == 0 {
		return ""
	}
	return " to keep"
}

// kept returns the specs of the input columns that p.Keep copies to the output. All of them are strings.
func (p *Plan) kept() (list []serving.Spec) {
	for _, name := range p.Keep {
		list = append(list, serving.Spec{Name: name, Type: serving.BYTES, Shape: []int{serving.Open}})
	}
	return list
}

func textColumns(columns []string, rows int) []serving.Tensor {
	list := make([]serving.Tensor, len(columns))
	for i, name := range columns {
		list[i] = serving.Tensor{Name: name, Type: serving.BYTES, Shape: []int{rows}}
	}
	return list
}

func (s *csvSource) keep(part int, columns []string) ([]serving.Tensor, error) {
	at := make([]int, len(columns))
	for i, name := range columns {
		if at[i] = slices.Index(s.names, name); at[i] < 0 {
			return nil, fmt.Errorf("%s has no column %q%s: it has %q", s.plan.Input, name, s.plan.toKeep(), s.names)
		}
	}
	lo, hi := s.plan.span(part)
	list := textColumns(columns, hi-lo)
	return list, s.each(part, func(fields []string) error {
		for i, k := range at {
			list[i].Data = serving.AppendString(list[i].Data, fields[k])
		}
		return nil
	})
}

func (s *jsonlSource) keep(part int, columns []string) ([]serving.Tensor, error) {
	lo, hi := s.plan.span(part)
	list, first := textColumns(columns, hi-lo), lo == 0 && s.plan.firstRow == 0
	return list, s.plan.eachLine(part, func(line []byte) error {
		var values map[string]json.RawMessage
		if json.Unmarshal(s.plan.file.Flatten(line, s.plan.OwnKeys), &values) != nil {
			return errors.New("it is not an object, so it has no columns to keep")
		}
		for i, name := range columns {
			value, there := values[name]
			if !there && first {
				return fmt.Errorf("has no %q%s", name, s.plan.toKeep())
			}
			field := string(value)
			if there && (value[0] == '"' || s.plan.file.Stored == tablefile.XLSX) {
				field = tablefile.Cell(field)
			}
			list[i].Data = serving.AppendString(list[i].Data, field)
		}
		first = false
		return nil
	})
}

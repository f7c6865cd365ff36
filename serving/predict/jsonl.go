package predict

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/gorun-ml/gorun/internal/formats/tablefile"
	"github.com/gorun-ml/gorun/serving/internal/rowinput"
)

// jsonlCells reads JSON Lines, or a workbook as such.
type jsonlCells struct{ plan *Plan }

func (p *Plan) scanJSONL() error {
	return p.scanLines(func(line []byte) error {
		if err := tablefile.CheckJSON(line); err != nil {
			return fmt.Errorf("%s, row %d %w", p.Input, p.Rows+1, err)
		}
		p.OwnKeys = p.file.OwnKeys(p.OwnKeys, line)
		if p.Rows == 0 && !p.Tabular {
			return p.bindKeys(line)
		}
		return nil
	})
}

// bindKeys selects the keys that feed the model if the first row names none of its columns.
func (p *Plan) bindKeys(first []byte) (err error) {
	if first[0] != '{' && len(p.Columns) > 0 {
		return errors.New("--columns is for tables: a JSON line names the model's inputs itself")
	}
	skip, _ := p.notPositional()
	var certain bool
	if p.Keys, certain, err = rowinput.BindKeys(p.reader, p.file.WithPartition(first, p.OwnKeys), skip, p.file.Stored == tablefile.XLSX); err != nil {
		return fmt.Errorf("%s, row 1: %w, so list the input columns with --columns, in the model's order", p.Input, err)
	}
	if !certain {
		p.Guessed = p.Keys
	}
	return nil
}

func openJSONL(p *Plan) (cells, error) {
	if len(p.Keys) == 0 {
		return jsonlCells{p}, nil
	}
	return jsonlCells{p}, p.reader.Rename(p.Keys)
}

func (s jsonlCells) add(part int, to *rowinput.Rows) error {
	return s.plan.eachLine(part, func(line []byte) error { return to.JSON(s.plan.file.WithPartition(line, s.plan.OwnKeys)) })
}

func (s jsonlCells) keep(part int, columns []string) ([][]string, error) {
	kept, first := make([][]string, len(columns)), part == 0 && s.plan.firstRow == 0
	return kept, s.plan.eachLine(part, func(line []byte) error {
		var values map[string]json.RawMessage
		if json.Unmarshal(s.plan.file.WithPartition(line, s.plan.OwnKeys), &values) != nil {
			return errors.New("it is not an object, so it has no columns to keep")
		}
		for i, name := range columns {
			value := string(values[name])
			if value == "" {
				tablefile.Members(line, func(nested, v string) {
					if nested == name {
						value = strings.Clone(v)
					}
				})
			}
			if value == "" && first {
				return fmt.Errorf("has no %q%s", name, s.plan.toKeep())
			}
			kept[i] = append(kept[i], cmp.Or(value, null))
		}
		first = false
		return nil
	})
}

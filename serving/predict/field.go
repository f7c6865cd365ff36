package predict

import (
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/rows"
	"github.com/gorun-ml/gorun/serving/v2"
)

// appendField appends what a field of a table says, to be number column of a row.
func (p *Plan) appendField(out []byte, field string, column int, t serving.Type) ([]byte, error) {
	gap := t != serving.BYTES && text.Missing(field)
	if gap && len(p.Missing) > 0 {
		return p.appendMissing(out, column, t)
	}
	more, err := rows.AppendField(out, field, t)
	if err != nil && gap {
		return nil, fmt.Errorf("%w: it is missing, so fill it in, or say by --missing what it is", err)
	}
	return more, err
}

// appendMissing appends what stands for a missing value in a column.
func (p *Plan) appendMissing(out []byte, column int, t serving.Type) ([]byte, error) {
	with := p.Missing[column%len(p.Missing)]
	more, err := v2.AppendNumber(out, with, t)
	if err != nil {
		return nil, fmt.Errorf("--missing %s is no %s", with, t)
	}
	return more, nil
}

// fill replaces the missing numbers of a row.
func (p *Plan) fill(row []float32) error {
	if len(p.Missing) == 0 {
		return nil
	}
	for i, v := range row {
		if v == v {
			continue
		}
		with, err := strconv.ParseFloat(p.Missing[i%len(p.Missing)], 32)
		if err != nil {
			return err
		}
		row[i] = float32(with)
	}
	return nil
}

// checkMissing refuses what can't stand for missing values of a model's inputs.
func checkMissing(missing []string, specs []serving.Spec) error {
	numbers := 0
	for _, s := range specs {
		if len(missing) > 1 && slices.Contains(s.Shape[1:], serving.Open) {
			return fmt.Errorf("--missing has %d numbers, and input %s of the model has rows of any length: give one", len(missing), s.Name)
		}
		numbers += s.Row()
	}
	if n := len(missing); n > 1 && n != numbers {
		return fmt.Errorf("--missing has %d numbers, a row of the model's inputs %d: give one for all, or as many", n, numbers)
	}
	for _, m := range missing {
		if v, err := strconv.ParseFloat(m, 64); err != nil || math.IsInf(v, 0) {
			return fmt.Errorf("--missing %q is no number: give one, or nan for a model that knows what to do", m)
		}
	}
	return nil
}

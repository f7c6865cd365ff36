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

// appendField parses a text field of the input and appends it to out as a tensor element of type t. If the value is
// missing, it uses the plan's replacement for the given column.
func (p *Plan) appendField(out []byte, field string, column int, t serving.Type) ([]byte, error) {
	gap := t != serving.BYTES && text.Missing(field)
	if gap && len(p.Missing) > 0 {
		return p.appendMissing(out, column, t)
	}
	more, err := rows.AppendField(out, field, t)
	if err != nil && gap {
		return nil, fmt.Errorf("%w: the value is missing: fill it in, or set a replacement with --missing", err)
	}
	return more, err
}

// appendMissing appends the replacement for a missing value in a column.
func (p *Plan) appendMissing(out []byte, column int, t serving.Type) ([]byte, error) {
	with := p.Missing[column%len(p.Missing)]
	more, err := v2.AppendNumber(out, with, t)
	if err != nil {
		return nil, fmt.Errorf("--missing %s is not a valid %s", with, t)
	}
	return more, nil
}

// fill replaces each NaN in an input row with the value that --missing gives for its column, if any.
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

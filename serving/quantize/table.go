package quantize

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/predict"
	"github.com/gorun-ml/gorun/serving/tabular"
)

// isTabular reports whether a bundle's model was trained on a table.
func isTabular(p *bundle.Preprocessing) bool { return p != nil && p.Table != nil }

// tables measures the size, accuracy and latency of variants that were trained on tabular data. Each model parses
// the test rows with its own columns and categories. A classifier's accuracy is measured against the rows' labels
// or, if there are none, against the first variant's predictions.
func (t *Trial) tables(variants []Variant, prepared []*bundle.Preprocessing) ([]Measured, error) {
	all := make([]Measured, len(variants))
	var first []string
	for i, v := range variants {
		if !isTabular(prepared[i]) {
			return nil, fmt.Errorf("%s was not trained on a table, so it can't be compared with a model that was", v.Kind)
		}
		file, err := v.Model.Marshal()
		if err != nil {
			return nil, err
		}
		run, err := t.Open(file)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", v.Kind, err)
		}
		x := Measured{Kind: v.Kind, Bytes: len(file), Packed: packed(file), Share: float64(len(file)) / float64(cmp.Or(all[0].Bytes, len(file)))}
		answers, sample, err := t.answers(run, prepared[i])
		if err != nil {
			return nil, err
		}
		if i == 0 {
			first = answers
		}
		want, err := t.truth(prepared[i])
		if err != nil {
			return nil, err
		}
		if want == nil {
			want = first
		}
		if len(want) != len(answers) {
			return nil, fmt.Errorf("%d labels for %d rows", len(want), len(answers))
		}
		right := 0
		for k := range answers {
			if answers[k] == want[k] {
				right++
			}
		}
		x.Accuracy = float64(right) / float64(len(answers))
		if x.One, err = timeOf(run, sample, 1); err == nil {
			x.Many, err = timeOf(run, sample, 32)
		}
		if err != nil {
			return nil, err
		}
		all[i] = x
	}
	return all, nil
}

// answers returns the model's prediction for each row, and a sample batch for timing.
func (t *Trial) answers(run serving.Model, p *bundle.Preprocessing) (answers []string, sample []serving.Tensor, err error) {
	err = predict.Cells(t.Test, t.Columns, p, run.Inputs(), func(reader *tabular.Reader, rows *tabular.Rows) error {
		batch := reader.Batch(32)
		if sample == nil {
			sample = rows.Input(0, min(batch, rows.Len()), nil)
		}
		var in []serving.Tensor
		for at := 0; at < rows.Len(); at += batch {
			in = rows.Input(at, min(at+batch, rows.Len()), in)
			out, err := run.Run(in)
			if err != nil {
				return err
			}
			for r := range out[0].Rows() {
				answers = append(answers, predictionKey(out[0].Part(r, r+1)))
			}
		}
		return nil
	})
	return answers, sample, err
}

// predictionKey formats a prediction so that it can be compared: as a label, or as numbers with four significant
// digits.
func predictionKey(row serving.Tensor) string {
	switch row.Type {
	case serving.BYTES:
		return string(row.Data[4:])
	case serving.FP32:
		var text []byte
		for number := range slices.Chunk(row.Data, 4) {
			text = fmt.Appendf(text, "%.4g ", math.Float32frombits(binary.LittleEndian.Uint32(number)))
		}
		return string(text)
	}
	return string(row.Data)
}

// truth returns the true class of each row, spelled as the model spells it, or nil if no file has labels.
func (t *Trial) truth(p *bundle.Preprocessing) ([]string, error) {
	named := t.Labels != "" || len(t.LabelColumns) > 0
	switch {
	case len(p.Labels) == 0 && named:
		return nil, errors.New("the model is not a classifier: omit --labels and --label-column")
	case len(p.Labels) == 0:
		return nil, nil
	}
	column := p.Table.Target
	if len(t.LabelColumns) > 0 {
		column = t.LabelColumns[0]
	}
	classes, err := predict.Labels(cmp.Or(t.Labels, t.Test), column, p.Labels)
	switch {
	case err == nil && !slices.ContainsFunc(classes, func(class string) bool { return class != "" }):
		return nil, fmt.Errorf("no label in %s is a class of the model, such as %.40q: select the right column with --label-column",
			cmp.Or(t.Labels, t.Test), p.Labels[0])
	case !errors.As(err, new(*tabular.AbsentError)):
		return classes, err
	case named:
		return nil, fmt.Errorf("%s has no column %q: select the class column with --label-column", cmp.Or(t.Labels, t.Test), column)
	}
	return nil, nil
}

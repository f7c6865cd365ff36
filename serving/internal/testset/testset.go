// Package testset runs a model on the rows of a test set and reads their labels, for the promotion gate and for the
// comparison of quantized variants.
package testset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/internal/answer"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
	"github.com/gorun-ml/gorun/serving/predict"
	"github.com/gorun-ml/gorun/serving/tabular"
	"github.com/gorun-ml/gorun/serving/texts"
)

// A Set is a test set, as read for one model.
type Set struct {
	Test        string                // file of rows
	Columns     []string              // the columns of Test to pass to the model
	Labels      string                // file of labels; "" means Test
	LabelColumn string                // "" means the only column, or a tabular model's target
	Prepared    *bundle.Preprocessing // the model's preprocessing; not nil

	// Classify says that the labels are classes, so that a single score is that of the classes 0 and 1.
	Classify bool
	// Probabilities makes Predict keep the probabilities, which take much memory if there are many classes.
	Probabilities bool
}

// Predictions holds a model's prediction for each row of a Set.
type Predictions struct {
	Decoder       *answer.Decoder // nil unless the model is a classifier
	Classes       []answer.Class
	Probabilities []float32   // (rows, classes); too short if a batch had none
	Numbers       [][]float64 // without a Decoder, up to maxNumbers evenly spaced elements of each row of the first output

	FirstBatch []serving.Tensor  // the model's inputs
	Unseen     []*tabular.Unseen // as in predict.Plan
	Notes      []string
}

const (
	batchRows  = 256 // for a tabular model
	maxNumbers = 256
)

// Predict runs m on all rows. A tabular model parses them with its own columns and categories.
func (s *Set) Predict(ctx context.Context, m serving.Engine) (p *Predictions, err error) {
	p = new(Predictions)
	run := func(in []serving.Tensor) error {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if p.FirstBatch == nil {
			p.FirstBatch = in
		}
		out, err := m.Run(in)
		if err != nil {
			return err
		}
		return s.add(p, m.Outputs(), out)
	}
	if s.Prepared.Table != nil {
		p.Unseen, p.Notes, err = predict.CellsAndNotes(s.Test, s.Columns, s.Prepared, m.Inputs(), func(reader *tabular.Reader, rows *tabular.Rows) (err error) {
			for at, batch := 0, reader.Batch(batchRows); at < rows.Len() && err == nil; at += batch {
				err = run(rows.Input(at, min(at+batch, rows.Len()), nil))
			}
			return err
		})
		return p, err
	}
	batches, err := s.Batches(m)
	for i := 0; err == nil && i < len(batches); i++ {
		err = run(batches[i])
	}
	return p, err
}

// Batches returns the rows as inputs for m, which must not be a tabular model.
func (s *Set) Batches(m serving.Engine) ([][]serving.Tensor, error) {
	prepared := *s.Prepared
	prepared.Table = &bundle.Table{Target: s.LabelColumn}
	m, batches, err := predict.RowsFor(s.Test, s.Columns, m, &prepared)
	tokenizer, ok := m.(texts.Engine)
	for i, before := 0, 0; err == nil && i < len(batches); i++ {
		if ok {
			batches[i], err = tokenizer.Reader.Read(batches[i])
		} else {
			err = s.checkMissing(m, batches[i], before)
			before += batches[i][0].Rows()
		}
	}
	return batches, err
}

// checkMissing returns an error if a missing value in a batch makes m's output NaN. before rows precede the batch.
func (s *Set) checkMissing(m serving.Engine, in []serving.Tensor, before int) error {
	hasNaN := func(tensors []serving.Tensor, row int) bool {
		return slices.ContainsFunc(tensors, func(t serving.Tensor) bool {
			return numeric.IsFloat(t.Type) && len(t.Shape) > 0 && row < t.Rows() && slices.ContainsFunc(numeric.All(t.Type, t.Part(row, row+1).Data), math.IsNaN)
		})
	}
	var out []serving.Tensor
	var err error
	for row := 0; err == nil && row < in[0].Rows(); row++ {
		if !hasNaN(in, row) {
			continue
		}
		if out == nil {
			out, err = m.Run(in)
		}
		if hasNaN(out, row) {
			err = fmt.Errorf("%s, row %d has a missing value, for which the model returns NaN: fill it in, or leave the row out", s.Test, before+row+1)
		}
	}
	return err
}

// add appends the predictions in a batch of outputs to p.
func (s *Set) add(p *Predictions, specs []serving.Spec, out []serving.Tensor) error {
	specs, first := slices.Clone(specs), out[0]
	for i := range specs {
		specs[i].Shape = out[i].Shape // it may be dynamic
	}
	switch p.Decoder = s.decoder(specs); {
	case p.Decoder != nil:
		classes, probabilities, err := p.Decoder.Decode(out)
		p.Classes = append(p.Classes, classes...)
		if s.Probabilities {
			p.Probabilities = append(p.Probabilities, probabilities...)
		}
		return err
	case s.Classify:
		return errors.New("the model is not a classifier: omit --labels and --label-column")
	case first.Type == serving.BYTES || first.Rows() == 0:
		return fmt.Errorf("its output %s is %s of shape %v: only classes and rows of numbers can be tested", first.Name, first.Type, first.Shape)
	}
	width := first.Type.Count(first.Data) / first.Rows()
	for row := range first.Rows() {
		numbers := make([]float64, min(width, maxNumbers))
		for i := range numbers {
			numbers[i] = numeric.At(first.Type, first.Data, row*width+i*width/len(numbers))
		}
		p.Numbers = append(p.Numbers, numbers)
	}
	return nil
}

// decoder returns the decoder for a model's outputs, or nil unless the model is to be tested as a classifier.
func (s *Set) decoder(outputs []serving.Spec) *answer.Decoder {
	labels, table := s.Prepared.Labels, s.Prepared.Table
	d := cmp.Or(answer.For(labels, outputs), answer.For(nil, outputs))
	switch {
	case len(labels) > 0 || d != nil && d.Label >= 0 && (table == nil || table.Target != ""):
		return d
	case table != nil: // its components, neighbors or quantiles are not scores
		return nil
	case s.Classify:
		return cmp.Or(d, answer.For([]string{"0", "1"}, outputs))
	case numeric.IsFloat(outputs[0].Type) && answer.Width(outputs[0].Shape) == 1: // a regression that also returns a vector
		return nil
	}
	return d
}

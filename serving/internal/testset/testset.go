// Package testset runs a model on the rows of a test set and reads their labels, for the promotion gate and for the
// comparison of quantized variants.
package testset

import (
	"slices"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/internal/answer"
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

	// Unseen and Notes are set by Batches, as in predict.Plan.
	Unseen []*tabular.Unseen
	Notes  []string
}

// batchRows limits the size of a tabular model's batches.
const batchRows = 256

// Batches calls do with each batch of test rows, as inputs for m. A tabular model's batches share memory.
func (s *Set) Batches(m serving.Engine, do func(in []serving.Tensor) error) (err error) {
	if s.Prepared.Table != nil {
		s.Unseen, s.Notes, err = predict.CellsAndNotes(s.Test, s.Columns, s.Prepared, m.Inputs(), func(reader *tabular.Reader, rows *tabular.Rows) (err error) {
			var in []serving.Tensor
			for at, batch := 0, reader.Batch(batchRows); at < rows.Len() && err == nil; at += batch {
				in = rows.Input(at, min(at+batch, rows.Len()), in)
				err = do(in)
			}
			return err
		})
		return err
	}
	m, batches, err := predict.RowsFor(s.Test, s.Columns, m, s.Prepared)
	for _, in := range batches {
		if tokenizer, ok := m.(texts.Engine); ok && err == nil {
			in, err = tokenizer.Reader.Read(in)
		}
		if err == nil {
			err = do(in)
		}
	}
	return err
}

// Decoder is like [answer.For] for m. It takes the shapes from a batch of m's outputs, since they may be dynamic, and
// ignores labels that fit no output.
func Decoder(labels []string, m serving.Model, out []serving.Tensor) *answer.Decoder {
	specs := slices.Clone(m.Outputs())
	for i := range specs {
		specs[i].Shape = out[i].Shape
	}
	if d := answer.For(labels, specs); d != nil {
		return d
	}
	return answer.For(nil, specs)
}

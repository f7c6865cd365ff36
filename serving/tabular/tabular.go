// Package tabular (implementation detail) converts table rows to the input of a model that was trained on tabular data.
// It matches columns by name, and parses numbers, categories and missing values in the same way as training. Start with
// [For].
package tabular

import (
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/internal/rowinput"
)

type (
	// A Reader parses table rows into the input of one model.
	Reader = rowinput.Reader
	// Rows accumulates parsed rows.
	Rows = rowinput.Rows
	// Unseen describes a column's categories that were not seen in training.
	Unseen = rowinput.Unseen
	// An AbsentError reports columns that the model requires but the rows lack.
	AbsentError = rowinput.AbsentError
	// A Product computes the first layer of an ONNX model directly on sparse rows.
	Product = rowinput.Product
)

// ErrMissing is returned for a missing value if the model does not accept missing values.
var ErrMissing = rowinput.ErrMissing

// For returns a Reader for a model, or nil if its bundle does not describe a tabular model.
func For(p *bundle.Preprocessing, inputs []serving.Spec) *Reader { return rowinput.ForTable(p, inputs) }

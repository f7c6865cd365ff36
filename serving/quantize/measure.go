package quantize

import (
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/internal/testset"
	"github.com/gorun-ml/gorun/serving/onnx"
)

// Measured holds the size, accuracy and latency of one model in a comparison of quantized variants.
type Measured struct {
	Kind     string  `json:"kind"` // "float32" for the original model
	Bytes    int     `json:"bytes"`
	Share    float64 `json:"share"`        // size relative to the first variant
	Packed   int     `json:"packed_bytes"` // size after gzip, which makes zero weights nearly free
	Accuracy float64 `json:"accuracy"`     // fraction of rows whose prediction is correct
	One      float64 `json:"us_1"`         // median latency for one row on one core, in microseconds
	Many     float64 `json:"us_32"`        // the same for 32 rows
}

// A Variant is one of the models that a [Trial] compares, such as the float32 original or a quantized copy.
type Variant struct {
	Kind  string
	Model *onnx.Model
}

// A Trial specifies the test data and inference engine with which quantized variants of a model are compared.
type Trial struct {
	Test         string        // file of test rows
	Columns      []string      // table columns that feed the model
	Labels       string        // file of true classes, or "" to use the first variant's predictions
	LabelColumns []string      // column of that file, if it has more than one
	Open         engine.Opener // the inference engine
}

// Measure runs each variant on the trial's test rows and returns its size, accuracy and latency.
func (t *Trial) Measure(variants ...Variant) ([]Measured, error) {
	return t.MeasureBundles(variants, make([]*bundle.Preprocessing, len(variants)))
}

// MeasureBundles is like Measure but also takes each variant's preprocessing, with which it reads the rows and names
// the classes.
func (t *Trial) MeasureBundles(variants []Variant, prepared []*bundle.Preprocessing) ([]Measured, error) {
	all, _, err := t.compare(variants, prepared)
	return all, err
}

// compare measures the variants. It also returns the first one's predictions.
func (t *Trial) compare(variants []Variant, prepared []*bundle.Preprocessing) (all []Measured, first *result, err error) {
	if len(t.LabelColumns) > 1 {
		return nil, nil, errors.New("--label-column names several columns: want one")
	}
	all = make([]Measured, len(variants))
	for i, v := range variants {
		r := &result{set: t.set(prepared[i])}
		first = cmp.Or(first, r)
		if all[i], err = t.measure(v, r, first); err != nil && i > 0 {
			return nil, nil, fmt.Errorf("%s can't be compared with %s: %w", v.Kind, variants[0].Kind, err)
		} else if err != nil {
			return nil, nil, err
		}
		all[i].Share = float64(all[i].Bytes) / float64(all[0].Bytes)
	}
	return all, first, nil
}

// set returns the trial's test set for a model with the preprocessing p, which may be nil.
func (t *Trial) set(p *bundle.Preprocessing) *testset.Set {
	return &testset.Set{
		Test: t.Test, Columns: t.Columns, Labels: t.Labels, LabelColumn: cmp.Or(t.LabelColumns...),
		Prepared: cmp.Or(p, &bundle.Preprocessing{}), Classify: t.Labels != "" || len(t.LabelColumns) > 0,
	}
}

// measure runs one variant on the test rows and stores its predictions in r. first holds the first variant's.
func (t *Trial) measure(v Variant, r, first *result) (Measured, error) {
	file, err := v.Model.Marshal()
	if err != nil {
		return Measured{}, err
	}
	run, err := t.Open(file)
	if err != nil {
		return Measured{}, err
	}
	if r.Predictions, err = r.set.Predict(context.Background(), run); err != nil {
		return Measured{}, err
	}
	if r.FirstBatch == nil {
		return Measured{}, errors.New("no rows to test with")
	}
	x := Measured{Kind: v.Kind, Bytes: len(file), Packed: packed(file)}
	if x.Accuracy, err = r.accuracy(first); err != nil {
		return x, err
	}
	if x.One, err = timeOf(run, r.FirstBatch, 1); err == nil {
		x.Many, err = timeOf(run, r.FirstBatch, 32)
	}
	return x, err
}

// packed returns the size of a file after gzip compression.
func packed(file []byte) int {
	var n byteCounter
	z := gzip.NewWriter(&n)
	_, _ = z.Write(file) // byteCounter never fails
	_ = z.Close()
	return int(n)
}

// byteCounter is a writer that counts bytes.
type byteCounter int

func (c *byteCounter) Write(p []byte) (int, error) {
	*c += byteCounter(len(p))
	return len(p), nil
}

// Limits on a latency measurement, which takes the median of up to timedRuns runs and stops early after
// timingBudget.
const (
	timedRuns    = 50
	timingBudget = 300 * time.Millisecond
)

// timeOf returns the latency for the given number of rows, in microseconds. It uses the first rows of batch,
// repeating them if there are too few.
func timeOf(run serving.Model, batch []serving.Tensor, rows int) (float64, error) {
	in := make([]serving.Tensor, len(batch))
	for k, t := range batch {
		in[k] = serving.Tensor{Name: t.Name, Type: t.Type, Shape: append([]int{rows}, t.Shape[1:]...)}
		for i := range rows {
			in[k].Data = append(in[k].Data, t.Part(i%t.Rows(), i%t.Rows()+1).Data...)
		}
	}
	var took []time.Duration
	for began := time.Now(); len(took) < 2 || len(took) < timedRuns && time.Since(began) < timingBudget; {
		start := time.Now()
		if _, err := run.Run(in); err != nil {
			return 0, err
		}
		took = append(took, time.Since(start))
	}
	took = took[1:] // the first run includes compilation
	slices.Sort(took)
	return float64(took[len(took)/2].Nanoseconds()) / 1e3, nil
}

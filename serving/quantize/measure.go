package quantize

import (
	"cmp"
	"compress/gzip"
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
	if len(t.LabelColumns) > 1 {
		return nil, errors.New("--label-column names several columns: want one")
	}
	all, first := make([]Measured, len(variants)), &predictions{set: t.set(prepared[0])}
	for i, v := range variants {
		a := first
		if i > 0 {
			a = &predictions{set: t.set(prepared[i])}
		}
		var err error
		if all[i], err = t.measure(v, a, first); err != nil && i > 0 {
			return nil, fmt.Errorf("%s can't be compared with %s: %w", v.Kind, variants[0].Kind, err)
		} else if err != nil {
			return nil, err
		}
		all[i].Share = float64(all[i].Bytes) / float64(all[0].Bytes)
	}
	return all, nil
}

// set returns the trial's test set for a model with the preprocessing p, which may be nil.
func (t *Trial) set(p *bundle.Preprocessing) *testset.Set {
	return &testset.Set{
		Test: t.Test, Columns: t.Columns, Labels: t.Labels, LabelColumn: cmp.Or(t.LabelColumns...),
		Prepared: cmp.Or(p, &bundle.Preprocessing{}),
	}
}

// measure runs one variant on the test rows and collects its predictions in a. first holds the first variant's.
func (t *Trial) measure(v Variant, a, first *predictions) (Measured, error) {
	file, err := v.Model.Marshal()
	if err != nil {
		return Measured{}, err
	}
	run, err := t.Open(file)
	if err != nil {
		return Measured{}, err
	}
	var one, many []serving.Tensor
	err = a.set.Batches(run, func(in []serving.Tensor) error {
		if one == nil {
			one, many = repeatRows(in, 1), repeatRows(in, 32)
		}
		out, err := run.Run(in)
		if err != nil {
			return err
		}
		return a.add(run, out)
	})
	if err == nil && one == nil {
		err = errors.New("no rows to test with")
	}
	x := Measured{Kind: v.Kind, Bytes: len(file), Packed: packed(file)}
	if err == nil {
		x.Accuracy, err = a.accuracy(first)
	}
	if err == nil {
		x.One, err = timeOf(run, one)
	}
	if err == nil {
		x.Many, err = timeOf(run, many)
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

// repeatRows returns a copy of the first rows of batch, repeating them if there are too few.
func repeatRows(batch []serving.Tensor, rows int) []serving.Tensor {
	in := make([]serving.Tensor, len(batch))
	for k, t := range batch {
		in[k] = serving.Tensor{Name: t.Name, Type: t.Type, Shape: append([]int{rows}, t.Shape[1:]...)}
		for i := range rows {
			in[k].Data = append(in[k].Data, t.Part(i%t.Rows(), i%t.Rows()+1).Data...)
		}
	}
	return in
}

// timeOf returns the latency for a batch, in microseconds.
func timeOf(run serving.Model, in []serving.Tensor) (float64, error) {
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

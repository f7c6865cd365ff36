package quantize

import (
	"compress/gzip"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/serving/predict"
)

// Measured holds the size, accuracy and latency of one model in a comparison of quantized variants.
type Measured struct {
	Kind     string  `json:"kind"` // "float32" for the original model
	Bytes    int     `json:"bytes"`
	Share    float64 `json:"share"`        // size relative to the first variant
	Packed   int     `json:"packed_bytes"` // size after gzip, which makes zero weights nearly free
	Accuracy float64 `json:"accuracy"`     // fraction of rows whose top class is correct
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
	test, labels, err := t.read(variants[0].Model)
	if err != nil {
		return nil, err
	}
	return t.compare(variants, test, labels)
}

// MeasureBundles is like Measure but also takes each variant's preprocessing, which tabular models require.
func (t *Trial) MeasureBundles(variants []Variant, prepared []*bundle.Preprocessing) ([]Measured, error) {
	if slices.ContainsFunc(prepared, isTabular) {
		return t.tables(variants, prepared)
	}
	return t.Measure(variants...)
}

// read reads the test rows as inputs for m, and their labels if there are any.
func (t *Trial) read(m *onnx.Model) (test [][]serving.Tensor, labels []int, err error) {
	specs, err := engine.Inputs(m)
	if err != nil {
		return nil, nil, err
	}
	if test, err = predict.Rows(t.Test, t.Columns, specs); err == nil && t.Labels != "" {
		labels, err = predict.Classes(t.Labels, t.LabelColumns)
	}
	return test, labels, err
}

// compare runs the variants on batches of test rows. labels holds the true class of each row. If it is nil, the
// first variant's predictions are used instead.
func (t *Trial) compare(variants []Variant, test [][]serving.Tensor, labels []int) ([]Measured, error) {
	if len(test) == 0 {
		return nil, errors.New("no rows to test with")
	}
	all := make([]Measured, len(variants))
	for i, v := range variants {
		file, err := v.Model.Marshal()
		if err != nil {
			return nil, err
		}
		run, err := t.Open(file)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", v.Kind, err)
		}
		if _, _, err := serving.Arrange(run.Inputs(), test[0]); err != nil {
			return nil, fmt.Errorf("%s can't be compared with %s: %w", v.Kind, variants[0].Kind, err)
		}
		classes, err := argmax(run, test)
		if err != nil {
			return nil, err
		}
		if labels == nil {
			labels = classes
		}
		if len(labels) != len(classes) {
			return nil, fmt.Errorf("%d labels for %d rows", len(labels), len(classes))
		}
		right := 0
		for k, c := range classes {
			if c == labels[k] {
				right++
			}
		}
		x := Measured{Kind: v.Kind, Bytes: len(file), Packed: packed(file), Accuracy: float64(right) / float64(len(classes))}
		if x.One, err = timeOf(run, test[0], 1); err == nil {
			x.Many, err = timeOf(run, test[0], 32)
		}
		if err != nil {
			return nil, err
		}
		all[i] = x
		all[i].Share = float64(x.Bytes) / float64(all[0].Bytes)
	}
	return all, nil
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

// argmax returns the index of the largest value in each row of the first output.
func argmax(run serving.Model, test [][]serving.Tensor) (classes []int, err error) {
	for _, batch := range test {
		out, err := run.Run(batch)
		if err != nil {
			return nil, err
		}
		rows := out[0].Rows()
		width := len(out[0].Data) / 4 / rows
		for r := range rows {
			best, most := 0, float32(math.Inf(-1))
			for k := range width {
				if v := math.Float32frombits(binary.LittleEndian.Uint32(out[0].Data[4*(r*width+k):])); v > most {
					best, most = k, v
				}
			}
			classes = append(classes, best)
		}
	}
	return classes, nil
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
		row := len(t.Data) / t.Rows()
		in[k] = serving.Tensor{Name: t.Name, Type: t.Type, Shape: append([]int{rows}, t.Shape[1:]...)}
		for i := range rows {
			at := i % t.Rows() * row
			in[k].Data = append(in[k].Data, t.Data[at:at+row]...)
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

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

// Measured is what is known of a variant.
type Measured struct {
	Kind     string  `json:"kind"` // float32 for what it was made of
	Bytes    int     `json:"bytes"`
	Share    float64 `json:"share"`        // of the size of the first
	Packed   int     `json:"packed_bytes"` // by gzip: weights that are 0 are sent and stored for nearly nothing
	Accuracy float64 `json:"accuracy"`     // share of rows whose largest answer is the right one
	One      float64 `json:"us_1"`         // median time of one row, in microseconds, on one core
	Many     float64 `json:"us_32"`        // of 32 rows
}

// Variant is a model that is compared with others.
type Variant struct {
	Kind  string
	Model *onnx.Model
}

// Trial is what variants are tested with.
type Trial struct {
	Test         string        // file of rows
	Columns      []string      // of a table's that go to the model
	Labels       string        // file of the rows' classes, or "" for what the first variant answers
	LabelColumns []string      // of that file, if it has more than one
	Open         engine.Opener // the engine that answers
}

// Measure reads the files and compares the variants.
func (t *Trial) Measure(variants ...Variant) ([]Measured, error) {
	test, labels, err := t.read(variants[0].Model)
	if err != nil {
		return nil, err
	}
	return t.compare(variants, test, labels)
}

// MeasureBundles is Measure for variants whose bundles say how their input is prepared, as one that was
// learnt from a table needs it.
func (t *Trial) MeasureBundles(variants []Variant, prepared []*bundle.Preprocessing) ([]Measured, error) {
	if slices.ContainsFunc(prepared, ofTable) {
		return t.tables(variants, prepared)
	}
	return t.Measure(variants...)
}

// read reads rows as m takes them, and their labels if there are any.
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

// compare runs the variants on batches of test rows. labels are the right answers, one a row;
// without any, those of the first variant count as right.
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
		classes, err := largest(run, test)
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

// packed is the size of a file as gzip leaves it.
func packed(file []byte) int {
	var n counted
	z := gzip.NewWriter(&n)
	_, _ = z.Write(file) // counted takes all
	_ = z.Close()
	return int(n)
}

// counted is how many bytes were written to it.
type counted int

func (c *counted) Write(p []byte) (int, error) {
	*c += counted(len(p))
	return len(p), nil
}

// largest is, for each row, the place of the largest number of the first output.
func largest(run serving.Model, test [][]serving.Tensor) (classes []int, err error) {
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

// Times are medians of so many runs, or of those that fit into a while.
const (
	timed  = 50
	within = 300 * time.Millisecond
)

// timeOf is how long some rows take, in microseconds; the first of the batch, again and again
// where it has fewer.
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
	for began := time.Now(); len(took) < 2 || len(took) < timed && time.Since(began) < within; {
		start := time.Now()
		if _, err := run.Run(in); err != nil {
			return 0, err
		}
		took = append(took, time.Since(start))
	}
	took = took[1:] // the first compiles
	slices.Sort(took)
	return float64(took[len(took)/2].Nanoseconds()) / 1e3, nil
}

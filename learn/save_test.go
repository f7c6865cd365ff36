package learn_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/learn"
	"github.com/gorun-ml/gorun/learn/learntest"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/serving/predict"
	"github.com/gorun-ml/gorun/serving/tabular"
	"github.com/gorun-ml/gorun/worker"
)

// product multiplies two columns by a matrix.
type product struct {
	weights []float32
	link    learn.Link
}

func (p product) Link() learn.Link { return p.link }

func (p product) Metrics() map[string]float64 {
	return map[string]float64{"weights": float64(len(p.weights)), "undefined": math.NaN()}
}

func (p product) ONNX() (*onnx.Model, error) {
	width := len(p.weights) / 2
	return &onnx.Model{
		Inputs:  []onnx.Value{{Name: "input", Type: onnx.Float32, Shape: []onnx.Dim{{Name: "N"}, {Size: 2}}}},
		Outputs: []onnx.Value{{Name: "output", Type: onnx.Float32, Shape: []onnx.Dim{{Name: "N"}, {Size: width}}}},
		Tensors: []onnx.Tensor{{Name: "w", Type: onnx.Float32, Shape: []int{2, width}, Data: kernels.Of(p.weights).Bytes}},
		Nodes:   []onnx.Node{{Op: "MatMul", In: []string{"input", "w"}, Out: []string{"output"}}},
	}, nil
}

var swap = product{weights: []float32{0, 1, 1, 0}}

// trips is a table of several blocks with a number and a category.
func trips(t *testing.T, classes ...string) *table.Table {
	t.Helper()
	m := table.Memory{Columns: []table.Column{{Name: "stops"}, {Name: "carrier", Categories: []string{"AA", "UA"}}}, Classes: classes}
	for i := range 3000 {
		m.Dense, m.Target = append(m.Dense, float32(i), float32(i%2)), append(m.Target, float32(i%2))
	}
	rows, err := table.Of(m)
	if err != nil {
		t.Fatal(err)
	}
	return rows
}

// answers is what gorun predict writes for a CSV file.
func answers(t *testing.T, dir, rows string) (string, error) {
	t.Helper()
	in, out := filepath.Join(t.TempDir(), "in.csv"), filepath.Join(t.TempDir(), "out.csv")
	if err := os.WriteFile(in, []byte(rows), 0o644); err != nil {
		t.Fatal(err)
	}
	p, err := predict.New(predict.Request{Bundle: dir, Input: in, Output: out, Batch: 8}, engine.Open)
	if err != nil {
		return "", err
	}
	w, err := predict.NewWorker(p, engine.Open)
	if err != nil {
		return "", err
	}
	_, claim, err := p.Begin()
	if err != nil {
		return "", err
	}
	defer claim.Close()
	if err := predict.Run(context.Background(), w, 1, func(int) {}); err != nil {
		return "", err
	}
	err = w.Finish()
	written, unread := os.ReadFile(out)
	var rounded []string
	for _, field := range strings.FieldsFunc(string(written), func(r rune) bool { return r == ',' || r == '\n' }) {
		if v, err := strconv.ParseFloat(field, 64); err == nil {
			field = fmt.Sprintf("%.3g", v)
		}
		rounded = append(rounded, field)
	}
	return strings.Join(rounded, " "), errors.Join(err, unread)
}

func TestEachLinkAnswers(t *testing.T) {
	// After swap, the rows are (1, 2) and (0, −1).
	const rows = "carrier,target,stops\nUA,?,2\nAA,?,-1\n"
	for _, c := range []struct {
		last    product
		classes []string
		want    string
	}{
		{product{[]float32{10, 1}, learn.None}, nil, "prediction 12 -1"},
		{product{[]float32{-1, 1}, learn.Exp}, nil, "prediction 2.72 0.368"},
		{product{[]float32{1, 0, 0, 2}, learn.None}, nil, "components.0 components.1 1 4 0 -2"},
		{product{[]float32{1, 0, 0, 2}, learn.Nearest}, nil, "cluster 1 0"},
		{product{[]float32{0, 1}, learn.Logistic}, []string{"no", "yes"}, "label probability.no probability.yes yes 0.119 0.881 no 0.731 0.269"},
		{product{[]float32{0, 1}, learn.Logistic}, nil, "label probability.0 probability.1 1 0.119 0.881 0 0.731 0.269"},
		{product{[]float32{0, 0, 0, -1, 0, 1}, learn.Softmax}, []string{"a", "b", "c"}, "label probability.a probability.b probability.c c 0.0159 0.117 0.867 a 0.665 0.245 0.09"},
	} {
		dir, from := filepath.Join(t.TempDir(), "model"), trips(t, c.classes...)
		learntest.Run(t, 1, func(s *worker.Session) error { return learn.Save(s, dir, from, swap, c.last) })
		if got, err := answers(t, dir, rows); err != nil || got != c.want {
			t.Errorf("link %d: %q, %v; want %q", c.last.link, got, err, c.want)
		}
		// A product has no answer where a value is missing, and must not guess one.
		if _, err := answers(t, dir, rows+"AA,?,NA\n"); err == nil || !strings.Contains(err.Error(), `row 3, column "stops": the value is missing`) {
			t.Errorf("link %d, a missing value: %v", c.last.link, err)
		}
	}
}

func TestTheSameVersionOnAnyRanks(t *testing.T) {
	dir, from := filepath.Join(t.TempDir(), "model"), trips(t, "no", "yes")
	last := product{[]float32{1, 0.001}, learn.Logistic}
	var dirs []string
	for _, ranks := range []int{1, 4} {
		dirs = append(dirs, filepath.Join(dir+strconv.Itoa(ranks), "model"))
		learntest.Run(t, ranks, func(s *worker.Session) error { return learn.Save(s, dirs[len(dirs)-1], from, swap, last) })
	}
	d, err := bundle.Compare(dirs[0], 1, dirs[1], 1)
	if err != nil {
		t.Fatal(err)
	}
	if d.From.SHA256 != d.To.SHA256 || fmt.Sprint(d.From.Baseline) != fmt.Sprint(d.To.Baseline) || d.Columns != nil {
		t.Errorf("1 rank and 4 saved other versions: %+v", d)
	}
	var got []string
	for _, b := range d.To.Baseline {
		got = append(got, fmt.Sprintf("%s %d", b.Name, b.Numbers))
	}
	if want := "[stops 1000 probability.no 1000 probability.yes 1000]"; fmt.Sprint(got) != want || d.To.Baseline[0].Quantiles.Most < 2997 {
		t.Errorf("the baseline has %v, up to %v stops; want %s, up to 2997 or more", got, d.To.Baseline[0].Quantiles.Most, want)
	}
	if fmt.Sprint(d.To.Metrics) != "map[weights:2]" || d.To.Provenance["data"] != from.ID() {
		t.Errorf("metrics %v, provenance %v", d.To.Metrics, d.To.Provenance)
	}
}

func TestWhatCantBeSaved(t *testing.T) {
	from := trips(t, "a", "b", "c")
	for want, chain := range map[string][]learn.Model{
		"there is no model": nil,
		"model 2 of the chain takes 2 columns and is given 1": {product{weights: []float32{1, 1}}, swap},
		"1 scores for the table's 3 classes":                  {product{[]float32{1, 1}, learn.Logistic}},
	} {
		err := learntest.Try(t, 1, func(s *worker.Session) error { return learn.Save(s, filepath.Join(t.TempDir(), "m"), from, chain...) })
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
	taken := filepath.Join(t.TempDir(), "taken")
	if err := os.MkdirAll(filepath.Join(taken, "photos"), 0o755); err != nil {
		t.Fatal(err)
	}
	for dir, ok := range map[string]bool{taken: false, taken + " 2": false, taken + "-2": true} {
		if err := learn.Check(dir); (err == nil) != ok {
			t.Errorf("Check(%s): %v", dir, err)
		}
	}
}

// Each spelling becomes the same number for gorun predict as it did for training.
func TestCellsAreReadAsInTraining(t *testing.T) {
	for _, rows := range []string{
		"a,b\n1.5,UA\nNA, AA \nnull,\n-2e3,NA\n?,NaN\n\"1,234.5\",UA\n",
		"a;b\n1,5;TRUE\n2,125;false\n;True\n7;NA\n",
		"a,b\n2024-01-31,2024-01-31T10:00:00+02:00\nNaT,1969-12-31 23:59\n1999/12/31,\n",
	} {
		path, dir := filepath.Join(t.TempDir(), "rows.csv"), filepath.Join(t.TempDir(), "model")
		if err := os.WriteFile(path, []byte(rows), 0o644); err != nil {
			t.Fatal(err)
		}
		t.Setenv("XDG_CACHE_HOME", t.TempDir())
		var trained, predicted []byte
		learntest.Run(t, 1, func(s *worker.Session) error {
			from, err := table.Open(s, table.Options{}, path)
			if err != nil {
				return err
			}
			defer from.Close()
			blocks, err := from.Share(s)
			if err != nil {
				return err
			}
			trained = bytes.Clone(kernels.Of(blocks[0].Dense).Bytes)
			return learn.Save(s, dir, from, swap)
		})
		prepared, err := bundle.Prepared(dir, 1)
		if err == nil {
			input := []serving.Spec{{Name: "input", Type: serving.FP32, Shape: []int{serving.Open, 2}}}
			err = predict.Cells(path, nil, prepared, input, func(_ *tabular.Reader, read *tabular.Rows) error {
				predicted = read.Input(0, read.Len(), nil)[0].Data
				return nil
			})
		}
		if err != nil || !bytes.Equal(trained, predicted) {
			t.Errorf("%q: training has %x, prediction %x: %v", rows, trained, predicted, err)
		}
	}
}

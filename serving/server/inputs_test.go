package server

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/serving/predict"
	"github.com/gorun-ml/gorun/serving/queue"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/tabular"
	"github.com/gorun-ml/gorun/serving/texts"
)

// witness is a model that answers each row with the shapes and bytes of its inputs.
type witness []serving.Spec

func (m witness) Inputs() []serving.Spec { return m }
func (m witness) Clone() serving.Engine  { return m }

func (witness) Outputs() []serving.Spec {
	return []serving.Spec{{Name: "y", Type: serving.BYTES, Shape: []int{serving.Open}}}
}

func (m witness) Run(in []serving.Tensor) ([]serving.Tensor, error) {
	if _, _, err := serving.Arrange(m, in); err != nil {
		return nil, err
	}
	out := serving.Tensor{Name: "y", Type: serving.BYTES, Shape: []int{in[0].Rows()}}
	for i := range in[0].Rows() {
		row := ""
		for _, t := range in {
			row += fmt.Sprintf("%v%x", t.Shape[1:], t.Part(i, i+1).Data)
		}
		out.Data = serving.AppendString(out.Data, row)
	}
	return []serving.Tensor{out}, nil
}

// everyWay sends a sample to a model in every file format and by every route. It returns the lines of each answer,
// followed by any warnings, or the error. If flat is set, it includes the formats that have no arrays.
func everyWay(t *testing.T, m witness, p *bundle.Preprocessing, s sample, flat bool) map[string]string {
	t.Helper()
	dir, got := t.TempDir(), make(map[string]string)
	x := []onnx.Value{{Name: "x", Type: onnx.Float32, Shape: []onnx.Dim{{Name: "rows"}, {Size: max(m[0].Row(), 1)}}}}
	y := []onnx.Value{{Name: "y", Type: onnx.Float32, Shape: x[0].Shape}}
	graph := &onnx.Model{Name: "m", Inputs: x, Outputs: y, Nodes: []onnx.Node{{Op: "Neg", Name: "n", In: []string{"x"}, Out: []string{"y"}}}}
	if _, err := bundle.Write(dir+"/m", bundle.Version{Model: graph, Preprocessing: p}); err != nil {
		t.Fatal(err)
	}
	files := map[string]string{"in.jsonl": s.jsonl(), "in.parquet": s.parquet(), "in.npy": s.npy()}
	if flat {
		files["in.csv"], files["in.xlsx"] = s.csv(), s.xlsx()
	}
	for name, content := range files {
		if content == "" {
			continue
		}
		r := predict.Request{Bundle: dir + "/m", Input: filepath.Join(dir, name), Output: filepath.Join(dir, name+".csv"), Batch: 3}
		if err := os.WriteFile(r.Input, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		answer, err := predictAsRank(r, m)
		if got[name] = answer; err != nil {
			got[name] = err.Error()
		}
	}

	v := &repository.Version{Model: "m", Number: 1, Queue: queue.New([]serving.Model{m}, 64, 64, nil), Data: &repository.Data{}}
	if reader := tabular.For(p, m); reader != nil {
		v.Texts = reader
	} else if reader := texts.For(p, m); reader != nil {
		v.Texts = reader
	}
	if p != nil {
		v.Data.Columns = p.Columns
	}
	models := new(repository.Repository)
	defer models.Close()
	models.Put(v)
	server := New(models, Config{})
	send := func(name, path, media, body string) {
		e := event{OldMethod: "POST", OldPath: path, Body: body, Headers: map[string]string{"Content-Type": media, "Accept": inCSV}}
		out, err := server.invoke(t.Context(), []byte(marshaled(e))) // Lambda's events go through the HTTP handler
		var r struct {
			Body    string
			Headers map[string]string
		}
		if err := errors.Join(err, json.Unmarshal(out, &r)); err != nil {
			t.Fatal(err)
		}
		got[name] = strings.TrimPrefix(r.Body, "y\n") + r.Headers["X-Gorun-Warning"]
	}
	frame, columns := map[string]any{"columns": s.names, "data": s.rows}, make(map[string][]any)
	var arrays []any
	for _, row := range s.rows {
		for c, name := range s.names {
			columns[name] = append(columns[name], row[c])
		}
		if list, _ := scalars(row...); len(row) > 1 {
			arrays = append(arrays, list)
		} else {
			arrays = append(arrays, row[0])
		}
	}
	for key, rows := range map[string]any{"dataframe_records": s.records(), "dataframe_split": frame, "input_data": frame, "inputs": arrays} {
		send(key, "/invocations", inJSON, marshaled(map[string]any{key: rows}))
	}
	send("instances", "/v1/models/m:predict", inJSON, marshaled(map[string]any{"instances": arrays}))
	if s.names[0] == m[0].Name || len(v.Data.Columns) > 0 {
		send("named instances", "/v1/models/m:predict", inJSON, marshaled(map[string]any{"instances": s.records()}))
		send("named inputs", "/invocations", inJSON, marshaled(map[string]any{"inputs": columns}))
	}
	if flat {
		send("text/csv", "/invocations", inCSV, s.csv())
	}
	return got
}

// predictAsRank runs a batch prediction from its saved plan, and returns the output's rows and the plan's notes.
func predictAsRank(r predict.Request, m witness) (string, error) {
	open := func([]byte) (serving.Engine, error) { return m, nil }
	p, err := predict.New(r, open)
	if err != nil {
		return "", err
	}
	_, claim, err := p.Begin()
	if err != nil {
		return "", err
	}
	defer claim.Close()
	saved, err := predict.Read(r.Output)
	if err != nil {
		return "", err
	}
	w, err := predict.NewWorker(saved, open)
	if err != nil {
		return "", err
	}
	if err := w.Part(0); err != nil {
		return "", err
	}
	if err := w.Finish(); err != nil {
		return "", err
	}
	out, err := os.ReadFile(r.Output)
	return strings.TrimPrefix(string(out), "y\n") + strings.Join(p.Notes, ""), err
}

func inputOf(name string, t serving.Type, row ...int) serving.Spec {
	return serving.Spec{Name: name, Type: t, Shape: append([]int{serving.Open}, row...)}
}

func TestEveryFormatAndRouteGivesTheSameInput(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	f32 := func() float32 { return float32(random.NormFloat64()) }
	id := func() int64 { return 1<<40 + random.Int64N(1<<40) }
	cities := []string{"Köln", "New York, NY", "Aue"}
	image := func() [][][]float32 {
		return [][][]float32{{{f32(), f32()}, {f32(), f32()}, {f32(), f32()}}, {{f32(), f32()}, {f32(), f32()}, {f32(), f32()}}}
	}
	hashing := bundle.Hashing{Function: texts.FNV1a, Words: texts.Words, NGrams: []int{1}, Buckets: 1 << 30, Most: 4}
	for _, c := range []struct {
		name     string
		model    witness
		prepared *bundle.Preprocessing
		columns  string
		row      func() (cells []any, want string)
	}{
		{"gorun learn", witness{inputOf("x", serving.FP32, 4)}, &bundle.Preprocessing{
			Columns: []string{"age", "city", "v[0]", "v[1]"}, Table: &bundle.Table{Categories: map[string][]string{"city": cities}},
		}, "age city v", func() ([]any, string) {
			age, city, v := f32(), random.IntN(3), []float32{f32(), f32()}
			return []any{age, cities[city], v}, fmt.Sprintf("[4]%x", raw(age, float32(city), v))
		}},
		{"exported", witness{inputOf("x", serving.FP32, 2)}, &bundle.Preprocessing{Columns: []string{"a", "b"}}, "a b", func() ([]any, string) {
			row := []any{f32(), f32()}
			return row, fmt.Sprintf("[2]%x", raw(row...))
		}},
		{"matrix", witness{inputOf("x", serving.FP64, 3)}, nil, "c b a", func() ([]any, string) {
			row := []any{random.Float64(), random.NormFloat64(), float64(id())}
			return row, fmt.Sprintf("[3]%x", raw(row...))
		}},
		{"pipeline", witness{inputOf("city", serving.BYTES, 1), inputOf("id", serving.INT64), inputOf("v", serving.FP64, 2)}, nil, "city id v", func() ([]any, string) {
			row := []any{cities[random.IntN(3)], id(), []float64{random.Float64(), random.Float64()}}
			return row, fmt.Sprintf("[1]%x[]%x[2]%x", raw(row[0]), raw(row[1]), raw(row[2]))
		}},
		{"image", witness{inputOf("x", serving.FP32, 2, 1, 3, 2)}, nil, "x", func() ([]any, string) {
			row := []any{image()}
			return row, fmt.Sprintf("[2 1 3 2]%x", raw(row...))
		}},
		{"variable", witness{inputOf("x", serving.INT64, serving.Open)}, nil, "ids", func() ([]any, string) {
			row := []any{[]int64{id() << 20, id()<<20 + 1, -id()}}
			return row, fmt.Sprintf("[3]%x", raw(row...))
		}},
		{"hashing", witness{inputOf("x", serving.INT64, 4)}, &bundle.Preprocessing{Hashing: &hashing}, "x", func() ([]any, string) {
			text, buckets := cities[random.IntN(3)], make([]int, 4)
			texts.Hash(text, hashing, buckets)
			return []any{text}, fmt.Sprintf("[4]%x", raw(int64(buckets[0]), int64(buckets[1]), int64(buckets[2]), int64(0)))
		}},
		{"tokens", witness{inputOf("x", serving.FP32, 2)}, &bundle.Preprocessing{Tokens: cities}, "x", func() ([]any, string) {
			a, b := random.IntN(3), random.IntN(3)
			return []any{cities[a] + cities[b]}, fmt.Sprintf("[2]%x", raw(float32(a), float32(b)))
		}},
	} {
		s, want := sample{names: strings.Fields(c.columns)}, ""
		for range 4 + random.IntN(8) {
			row, answer := c.row()
			s.rows, want = append(s.rows, row), want+answer+"\n"
		}
		for way, got := range everyWay(t, c.model, c.prepared, s, c.name != "variable") {
			if got, _, _ = strings.Cut(got, `"the model has no column names`); got != want {
				t.Errorf("%s model, %s:\n%.300s\nwant\n%.300s", c.name, way, got, want)
			}
		}
	}
}

func TestEveryFormatAndRouteReportsWhatDoesNotFit(t *testing.T) {
	vector := &bundle.Preprocessing{Columns: []string{"x[0]", "x[1]"}, Table: &bundle.Table{}}
	for _, c := range []struct {
		input    serving.Spec
		prepared *bundle.Preprocessing
		cell     any
		flat     bool
		want     []string // any of them
	}{
		{inputOf("x", serving.FP32, 3, 2), nil, [][]float32{{1, 2, 3}, {4, 5, 6}}, false, []string{"shape [2 3], the model takes [3 2]"}},
		{inputOf("x", serving.FP32, serving.Open, 2), nil, [][]float32{{1, 2, 3}, {4, 5, 6}}, false, []string{"shape [2 3], the model takes [-1 2]"}},
		{inputOf("x", serving.FP32, 6), nil, [][]float32{{1, 2, 3}, {4, 5, 6}}, false, []string{"x is flat, so rows of shape [2 3] are read"}},
		{inputOf("x", serving.FP32, 2, 2), nil, [][]float32{{1, 2, 3}, {4}}, false, []string{"ragged", "in.npy: has 16 bytes"}},
		{inputOf("x", serving.FP32, 2), nil, []float32{1, 2, 3}, true, []string{"is longer than the model's", "has 3 numbers, want 2"}},
		{inputOf("x", serving.FP32, 2), vector, []float32{1, 2, 3}, true, []string{"is longer than the model's", "has 3 numbers, want 2", "has 3 values"}},
		{inputOf("x", serving.INT64, 2), nil, []float64{1, 16777216.5}, true, []string{"is not an integer"}},
		{inputOf("x", serving.UINT8, 2), nil, []int64{1, 256}, true, []string{"is not an integer"}},
		{inputOf("x", serving.FP16, 2), nil, []float32{1, 70000}, true, []string{"is not a number"}},
		{inputOf("x", serving.FP32, 2), nil, []float64{1, 1e39}, true, []string{"is not a number", "is not a finite number"}},
		{inputOf("x", serving.FP32, 2), &bundle.Preprocessing{Tokens: []string{"a"}}, "aaa", true, []string{"row 1 is the first text with more than the model's 2 tokens"}},
	} {
		for way, got := range everyWay(t, witness{c.input}, c.prepared, sample{[]string{"x"}, [][]any{{c.cell}}}, c.flat) {
			if !slices.ContainsFunc(c.want, func(want string) bool { return strings.Contains(got, want) }) {
				t.Errorf("%v for %s %v, %s: %s\nwant %q", c.cell, c.input.Type, c.input.Shape, way, got, c.want)
			}
		}
	}
}

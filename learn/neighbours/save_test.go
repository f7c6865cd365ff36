package neighbours

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/learn/learntest"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/loader"
	"github.com/gorun-ml/gorun/serving/predict"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/server"
	"github.com/gorun-ml/gorun/worker"
)

// towns is a bundle whose versions name three places by a text, by a number, and by their rows.
func towns(t *testing.T) string {
	dir := filepath.Join(t.TempDir(), "towns")
	x, y := table.Column{Name: "x"}, table.Column{Name: "y"}
	for _, c := range []struct {
		table.Memory
		id string
	}{
		{table.Memory{Columns: []table.Column{x, {Name: "town", Categories: []string{"Ely", "Rye", "Wye"}}, y}, Dense: []float32{0, 2, 0, 3, 0, 4, 30, 1, 40}}, "town"},
		{table.Memory{Columns: []table.Column{x, y}, Dense: []float32{0, 0, 3, 4, 30, 40}, Target: []float32{700, 800, 900}}, "target"},
		{table.Memory{Columns: []table.Column{x, y}, Dense: []float32{0, 0, 3, 4, 30, 40}}, ""},
	} {
		rows := tableOf(t, c.Memory)
		learntest.Run(t, 2, func(s *worker.Session) error {
			m, err := Fit(s, rows, Options{K: 2, ID: c.id})
			if err != nil {
				return err
			}
			return Save(s, dir, m)
		})
	}
	return dir
}

func TestServing(t *testing.T) {
	models := new(repository.Repository)
	defer models.Close()
	l := &loader.Loader{Models: models, Open: engine.Open, Workers: 2, Rows: 8, Waiting: 8, Say: func(string) {}}
	if err := l.Add(towns(t)); err != nil {
		t.Fatal(err)
	}
	handler := server.New(models, server.Config{}).Handler()
	for i, want := range []string{"[Ely Wye]", "[800 700]", "[1 0]"} {
		body := `{"inputs": [{"name": "input", "datatype": "FP32", "shape": [1, 2], "data": [6, 8]}]}`
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequest(http.MethodPost, fmt.Sprintf("/v2/models/towns/versions/%d/infer", i+1), strings.NewReader(body)))
		var answer struct {
			Outputs []struct {
				Name string
				Data []any
			}
		}
		want = "[{neighbours " + want + "} {distances [5 10]}]"
		if err := json.Unmarshal(w.Body.Bytes(), &answer); err != nil || fmt.Sprint(answer.Outputs) != want {
			t.Errorf("version %d answers %s (%v), want %s", i+1, w.Body, err, want)
		}
	}
}

func TestPredicting(t *testing.T) {
	dir := t.TempDir()
	r := predict.Request{Bundle: towns(t), Version: 1, Input: filepath.Join(dir, "in.csv"), Output: filepath.Join(dir, "out.csv"), Batch: 8}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(os.WriteFile(r.Input, []byte("y,note,x\n8,a,6\n40,b,30\n"), 0o600))
	p, err := predict.New(r, engine.Open)
	must(err)
	_, claim, err := p.Begin()
	must(err)
	defer claim.Close()
	w, err := predict.NewWorker(p, engine.Open)
	must(err)
	must(predict.Run(t.Context(), w, 2, func(int) {}))
	must(w.Finish())
	got, err := os.ReadFile(r.Output)
	if want := "neighbours.0,neighbours.1,distances.0,distances.1\nEly,Wye,5,10\nRye,Ely,0,45\n"; string(got) != want {
		t.Errorf("wrote %q (%v), want %q", got, err, want)
	}
}

func TestVersionsAreCompared(t *testing.T) {
	dir := towns(t)
	d, err := bundle.Compare(dir, 2, dir, 3)
	if err != nil || len(d.Weights) != 1 || d.Weights[0].Name != "ids" || d.To.Metrics["recall"] != 1 || len(d.To.Baseline) == 0 {
		t.Errorf("got %+v (%v), want only the ids gone, a recall and a baseline", d, err)
	}
}

func TestEqualModelsAreEqualFiles(t *testing.T) {
	rows := tableOf(t, table.Memory{Columns: []table.Column{{Name: "x"}}, Dense: []float32{0, 3, 30}})
	var files [2][]byte
	for i, name := range []string{"one", "other"} {
		dir := filepath.Join(t.TempDir(), name)
		learntest.Run(t, i+1, func(s *worker.Session) error {
			m, err := Fit(s, rows, Options{})
			if err != nil {
				return err
			}
			return Save(s, dir, m)
		})
		var err error
		if files[i], err = os.ReadFile(filepath.Join(dir, "1", "model.onnx")); err != nil {
			t.Fatal(err)
		}
	}
	if string(files[0]) != string(files[1]) {
		t.Error("model.onnx depends on the bundle's name")
	}
}

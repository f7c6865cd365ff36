package predict_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/predict"
)

func TestReasonsInAllFormats(t *testing.T) {
	dir, input := doubles(t, 2, &bundle.Preprocessing{Columns: []string{"a", "b"}}), file(t, "in.csv", "a,b\n1,3\n5,2\n")
	const head = "y.0,y.1,explained.class,explained.value,explained.base,explained.gap,"
	for _, c := range []struct {
		output  string
		reasons predict.Reasons
		want    string
	}{
		{"out.csv", predict.Reasons{}, head + "attribution.a,attribution.b\n2,6,1,6,0,0,0,6\n10,4,0,10,0,0,10,0\n"},
		{
			"out.csv",
			predict.Reasons{Method: "occlusion", Class: "0", Reference: []string{"1"}, Strongest: 1},
			head + "reason.1,attribution.1\n2,6,0,2,2,0,,0\n10,4,0,10,2,0,a,8\n",
		},
		{"out.jsonl", predict.Reasons{}, `"attribution.a":[10],"attribution.b":[0]}`},
		{"out.parquet", predict.Reasons{}, "attribution.b"},
		{"out.npy", predict.Reasons{}, "\n" + string(floats(0, 6, 10, 0))},
		{"out.npy", predict.Reasons{Strongest: 1}, "an array holds only attributions"},
		{"out.csv", predict.Reasons{Method: "treeshap"}, "no trees: use gradients"},
		{"out.csv", predict.Reasons{Reference: []string{"1", "2", "3"}}, "want 1 or 2"},
		{"out.csv", predict.Reasons{HeatMaps: "maps"}, "does not take images"},
	} {
		out := filepath.Join(t.TempDir(), c.output)
		err := answer(predict.Request{Bundle: dir, Input: input, Output: out, Batch: 1, Reasons: &c.reasons})
		got, _ := os.ReadFile(out)
		if err != nil {
			got = []byte(err.Error())
		}
		if !strings.Contains(string(got), c.want) {
			t.Errorf("%s by %+v: %q, want %q", c.output, c.reasons, got, c.want)
		}
	}
}

func TestExplainingGoesOn(t *testing.T) {
	maps, row := filepath.Join(t.TempDir(), "maps"), "["+strings.Repeat("0,", 63)+"1]\n"
	r := predict.Request{
		Bundle: double(t, 64), Input: file(t, "in.jsonl", row+row), Output: filepath.Join(t.TempDir(), "out.csv"), Batch: 1,
		Reasons: &predict.Reasons{HeatMaps: maps},
	}
	planned, err := predict.New(r, engine.Open)
	if err != nil {
		t.Fatal(err)
	}
	_, claim, err := planned.Begin()
	if err != nil {
		t.Fatal(err)
	}
	p, err := predict.Read(r.Output) // as a rank does
	if err != nil {
		t.Fatal(err)
	}
	w, err := predict.NewWorker(p, engine.Open)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(predict.Run(context.Background(), w, 1, func(int) {}), claim.Close()); err != nil {
		t.Fatal(err)
	}
	plain := r
	plain.Reasons = nil
	if err := answer(plain); err == nil || !strings.Contains(err.Error(), "parts from a different input") {
		t.Errorf("without reasons: %v", err)
	}
	if err := answer(r); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(filepath.Join(maps, "row-000002.png")); err != nil || !strings.HasPrefix(string(got), "\x89PNG") {
		t.Errorf("%.8q: %v", got, err)
	}
	r.Output += ".csv"
	if err := answer(r); err == nil || !strings.Contains(err.Error(), "is not empty") {
		t.Errorf("over other heat maps: %v", err)
	}
}

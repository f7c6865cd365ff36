package quantize

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/onnx"
)

// Two versions of a table's classifier read the same rows, each by its own columns.
func TestTheModelsOfTables(t *testing.T) {
	rows := onnx.Dim{Name: "rows"}
	larger := &onnx.Model{ // says which of two columns is
		Name:    "larger",
		Inputs:  []onnx.Value{{Name: "input", Type: onnx.Float32, Shape: []onnx.Dim{rows, {Size: 2}}}},
		Outputs: []onnx.Value{{Name: "label", Type: onnx.String, Shape: []onnx.Dim{rows}}},
		Tensors: []onnx.Tensor{{Name: "labels", Type: onnx.String, Shape: []int{2}, Data: serving.AppendString(serving.AppendString(nil, "0"), "1")}},
		Nodes: []onnx.Node{
			{Op: "ArgMax", In: []string{"input"}, Out: []string{"class"}, Attributes: []onnx.Attribute{{Name: "axis", Value: int64(1)}, {Name: "keepdims", Value: int64(0)}}},
			{Op: "Gather", In: []string{"labels", "class"}, Out: []string{"label"}},
		},
	}
	prepared := func(columns ...string) *bundle.Preprocessing {
		return &bundle.Preprocessing{Columns: columns, Labels: []string{"0", "1"}, Table: &bundle.Table{Target: "late"}}
	}
	variants, about := []Variant{{"first", larger}, {"second", larger}}, []*bundle.Preprocessing{prepared("1", "2"), prepared("2", "1")}
	for _, c := range []struct {
		name, text    string
		first, second float64
	}{
		{"test.csv", "2,late,1\n5,1.0,0\n0,0,5\n5,1,0\n5,0,0\n", 0.75, 0.25},
		{"test.svm", "+1 2:5\n0 1:5\n1 2:5\n0 2:5\n", 0.75, 0.25},
		{"bare.csv", "2,1\n5,0\n0,0\n", 1, 0.5},
	} {
		trial := Trial{Test: filepath.Join(t.TempDir(), c.name), Open: engine.Open}
		if err := os.WriteFile(trial.Test, []byte(c.text), 0o644); err != nil {
			t.Fatal(err)
		}
		if got, err := trial.MeasureBundles(variants, about); err != nil || got[0].Accuracy != c.first || got[1].Accuracy != c.second {
			t.Errorf("%s: %+v, %v; want %v and %v right", c.name, got, err, c.first, c.second)
		}
	}
	trial := Trial{Test: filepath.Join(t.TempDir(), "gaps.csv"), Open: engine.Open}
	if err := os.WriteFile(trial.Test, []byte("2,late,1\n5,1,0\n0,,5\n5,7,0\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if got, err := trial.MeasureBundles(variants, about); err == nil || !strings.Contains(err.Error(), "no label in 1 of 3 rows") {
		t.Errorf("a row without a label and one of an unknown class: %+v, %v", got, err)
	}
	for _, c := range [][3]string{ // a class, a label, and the error
		{"$3,009.50", "3009.5", ""},
		{"12/31/2023", "2023-12-31", ""},
		{"02:15", "02:15:00", ""},
		{"20%", "0.2", `may or may not be the class "20%"`},
		{"$3,009.50", "3010", "is a class of the model"},
	} {
		if err := os.WriteFile(trial.Test, []byte("2,late,1\n5,"+c[1]+",0\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		p := prepared("1", "2")
		p.Labels[1] = c[0]
		m := *larger
		m.Tensors = []onnx.Tensor{{Name: "labels", Type: onnx.String, Shape: []int{2}, Data: serving.AppendString(serving.AppendString(nil, "0"), c[0])}}
		got, err := trial.MeasureBundles([]Variant{{"only", &m}}, []*bundle.Preprocessing{p})
		if c[2] == "" && (err != nil || got[0].Accuracy != 1) || c[2] != "" && (err == nil || !strings.Contains(err.Error(), c[2])) {
			t.Errorf("the label %s for the class %s: %v, %v", c[1], c[0], got, err)
		}
	}
	r := Request{Bundle: filepath.Join(t.TempDir(), "m"), Version: 1}
	if _, err := bundle.Write(r.Bundle, bundle.Version{Model: larger, Preprocessing: about[0]}); err != nil {
		t.Fatal(err)
	}
	if err := r.Make(nil); err == nil || !strings.Contains(err.Error(), "was trained on a table, and only networks are quantized") {
		t.Errorf("quantizing: %v", err)
	}
}

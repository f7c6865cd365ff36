package evaluate

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/internal/onnxtest"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/serving/texts"
)

// same answers its input: scores of classes, or with one column a regression's value.
func same(width int) *onnx.Model { return onnxtest.Elementwise("Identity", width) }

// larger says "no" if its first column is the larger, and else "yes".
func larger() *onnx.Model {
	m := same(2)
	m.Outputs = []onnx.Value{{Name: "label", Type: onnx.String, Shape: []onnx.Dim{{Name: "rows"}}}}
	m.Tensors = []onnx.Tensor{{Name: "labels", Type: onnx.String, Shape: []int{2}, Data: serving.AppendString(serving.AppendString(nil, "no"), "yes")}}
	m.Nodes = []onnx.Node{
		{Op: "ArgMax", In: []string{"x"}, Out: []string{"class"}, Attributes: []onnx.Attribute{{Name: "axis", Value: int64(1)}, {Name: "keepdims", Value: int64(0)}}},
		{Op: "Gather", In: []string{"labels", "class"}, Out: []string{"label"}},
	}
	return m
}

func TestScoresAndGroups(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{
		"all.csv":   "a,b,class,late,y,sex\n1,0,0,no,1,m\n0,1,1,yes,4,f\n1,0,1,yes,1,f\n0,1,1,yes,0,m\n",
		"all.jsonl": `{"a":1,"b":0,"late":"no","age":3}` + "\n" + `{"a":1,"b":0,"late":"maybe","age":4}` + "\n",
		"x.csv":     "a,b\n1,0\n0,1\n1,0\n0,1\n",
		"y.csv":     "class\n0\n1\n1\n1\n",
		"names.csv": "answer\nno\nyes\nyes\nyes\n",
		"stars.csv": "stars\n1\n2\n2\n2\n",
		"short.csv": "class\n0\n",
		"hole.csv":  "a,y\n1,1\n2,\n",
		"town.csv":  "town\nUlm\nBonn\nUlm\nUlm\n",
	} {
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	ab, labels := []string{"a", "b"}, []string{"no", "yes"}
	for name, v := range map[string]bundle.Version{
		"scores":     {Model: same(2), Preprocessing: &bundle.Preprocessing{Labels: labels}},
		"stars":      {Model: same(2), Preprocessing: &bundle.Preprocessing{Labels: []string{"1", "2"}}},
		"turned":     {Model: same(2), Preprocessing: &bundle.Preprocessing{Labels: []string{"1", "0"}}},
		"texts":      {Model: same(2), Preprocessing: &bundle.Preprocessing{Hashing: &bundle.Hashing{Function: texts.FNV1a, Words: texts.Words, NGrams: []int{1}, Buckets: 9, Most: 2}}},
		"classifier": {Model: larger(), Preprocessing: &bundle.Preprocessing{Columns: ab, Labels: labels, Table: &bundle.Table{Target: "late"}}},
		"regression": {Model: same(1), Preprocessing: &bundle.Preprocessing{Columns: ab[:1], Table: &bundle.Table{Target: "y"}}},
		"components": {Model: same(2), Preprocessing: &bundle.Preprocessing{Columns: ab, Table: &bundle.Table{}}},
	} {
		if _, err := bundle.Write(name, v); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		bundle string
		set    Set
		want   string
	}{
		{"scores", Set{Test: "x.csv", Labels: "y.csv", Groups: []string{"town.csv"}}, "accuracy :0.75 town=Bonn:1 town=Ulm:0.667"},
		{"scores", Set{Test: "all.csv", Columns: ab, LabelColumn: "class", Groups: []string{"sex", "a"}}, "accuracy :0.75 sex=f:0.5 sex=m:1 a=0:1 a=1:0.5"},
		{"scores", Set{Test: "all.csv", Columns: ab, LabelColumn: "late"}, "accuracy :0.75"},
		{"scores", Set{Test: "x.csv", Labels: "names.csv"}, "accuracy :0.75"},
		{"stars", Set{Test: "x.csv", Labels: "stars.csv"}, "accuracy :0.75"},
		{"stars", Set{Test: "x.csv", Labels: "y.csv"}, "accuracy :0.75"}, // 0 is no name, so these are places
		{"turned", Set{Test: "x.csv", Labels: "y.csv"}, "accuracy :0.25"},
		{"texts", Set{Test: "all.csv", Columns: []string{"sex"}, LabelColumn: "class"}, "accuracy :0.25"},
		{"classifier", Set{Test: "all.csv", Groups: []string{"late"}}, "accuracy :0.75 late=no:1 late=yes:0.667"},
		{"classifier", Set{Test: "x.csv", Labels: "names.csv"}, "accuracy :0.75"},
		{"classifier", Set{Test: "all.jsonl", Groups: []string{"age"}}, "accuracy :0.5 age=3:1 age=4:0"},
		{"regression", Set{Test: "all.csv", Groups: []string{"sex"}}, "rmse :2 sex=f:2.83 sex=m:0"},
		{"regression", Set{Test: "x.csv", Labels: "all.csv"}, "rmse :2"},
		{"regression", Set{Test: "x.csv", Labels: "y.csv"}, "rmse :0.866"},

		{"scores", Set{Test: "x.csv"}, "there are no labels"},
		{"scores", Set{Test: "all.csv", Labels: "y.csv"}, "all.csv has 6 columns"},
		{"scores", Set{Test: "x.csv", Labels: "short.csv"}, "short.csv has 1 labels, and x.csv has 4 rows"},
		{"scores", Set{Test: "all.csv", Columns: ab, LabelColumn: "y"}, "row 2: 4 is not a class of the model: want 0 to 1"},
		{"scores", Set{Test: "x.csv", Labels: "y.csv", Groups: []string{"sex"}}, `x.csv has no column "sex"`},
		{"scores", Set{Test: "x.csv", Labels: "y.csv", Groups: []string{"short.csv"}}, "want one group per row"},
		{"scores", Set{Test: "x.csv", Labels: "y.csv", Groups: []string{"all.csv"}}, "all.csv has 6 columns: want one"},
		{"classifier", Set{Test: "x.csv"}, `x.csv has no column "late"`},
		{"classifier", Set{Test: "all.csv", LabelColumn: "sex"}, "no label in all.csv is a class of the model"},
		{"regression", Set{Test: "hole.csv"}, "hole.csv, row 2 has no label"},
		{"components", Set{Test: "all.csv"}, "trained without a target"},
	} {
		scores, err := c.set.Score(t.Context(), c.bundle, 1)
		var groups []Group
		if err == nil {
			groups, err = c.set.Split(len(scores.Rows))
		}
		got := string(scores.Metric)
		for _, g := range groups {
			got += fmt.Sprintf(" %s:%.3g", g.Name, scores.Of(g))
		}
		if err == nil && got != c.want || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s with %+v: %s, %v; want %s", c.bundle, c.set, got, err, c.want)
		}
	}
}

func TestLogLossAndAUC(t *testing.T) {
	t.Chdir(t.TempDir())
	// The second class has the probabilities 0.2, 0.6, 0.4 and 0.9: it wins three of four pairs.
	const rows = "a,b,c,d,class,name\n0.8,0.2,0,-1.386294,0,no\n0.4,0.6,0,0.405465,0,no\n0.6,0.4,0,-0.405465,1,yes\n0.1,0.9,0,2.197225,1,yes\n"
	if err := os.WriteFile("all.csv", []byte(rows), 0o644); err != nil {
		t.Fatal(err)
	}
	labelled := larger()
	labelled.Outputs, labelled.Nodes = append(labelled.Outputs, same(2).Outputs...), append(labelled.Nodes, same(2).Nodes...)
	for _, c := range []struct {
		model          *onnx.Model
		columns, label string
		want           string
	}{
		{same(2), "a b", "class", "0.5403 0.75 NaN"},
		{same(2), "c d", "name", "0.5403 0.75 NaN"}, // logits
		{labelled, "a b", "name", "0.5403 0.75 NaN"},
		{labelled, "c d", "name", "NaN NaN NaN"}, // scores beside a label need not be logits
		{larger(), "a b", "name", "NaN NaN NaN"},
	} {
		version, err := bundle.Write("m", bundle.Version{Model: c.model, Preprocessing: &bundle.Preprocessing{Labels: []string{"no", "yes"}}})
		if err != nil {
			t.Fatal(err)
		}
		s, err := (&Set{Test: "all.csv", Columns: strings.Fields(c.columns), LabelColumn: c.label}).Score(t.Context(), "m", version)
		if err != nil {
			t.Fatal(err)
		}
		all, oneClass := Group{Rows: []int{0, 1, 2, 3}}, Group{Rows: []int{0, 1}}
		if got := fmt.Sprintf("%.4g %.4g %.4g", s.By(LogLoss, all), s.By(AUC, all), s.By(AUC, oneClass)); got != c.want {
			t.Errorf("version %d: log loss, AUC and AUC of one class are %s, want %s", version, got, c.want)
		}
	}
}

func TestATestSetMayBeAFolder(t *testing.T) {
	t.Chdir(t.TempDir())
	digests := map[string]bool{}
	for _, town := range []string{"Ulm", "Bonn"} { // the same file in another partition is another set
		if err := os.MkdirAll(town+"/town="+town, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(town+"/town="+town+"/a.csv", []byte("a\n1\n2\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		s := Set{Test: town, Groups: []string{"town"}}
		files, err := s.Files()
		if err != nil || len(files) != 1 || digests[files[0].Digest] {
			t.Fatalf("the files of %s are %v, %v", town, files, err)
		}
		digests[files[0].Digest] = true
		if groups, err := s.Split(2); err != nil || len(groups) != 2 || groups[1].Name != "town="+town {
			t.Errorf("the groups of %s are %v, %v", town, groups, err)
		}
	}
}

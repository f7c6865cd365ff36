package predict_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/predict"
	"github.com/gorun-ml/gorun/worker/data/parquet"
)

// named is a bundle that doubles two numbers, which tables call length and width.
func named(t *testing.T) string {
	return doubles(t, 2, &bundle.Preprocessing{Columns: []string{"length", "width"}})
}

// A Parquet file has the same columns as a CSV file, in the same order.
func TestAnswersInParquet(t *testing.T) {
	dir := named(t)
	input := file(t, "a.csv", "id,width,length\na,2,1\nb,4,3\n")
	output := filepath.Join(t.TempDir(), "out.parquet")
	if err := answer(predict.Request{Bundle: dir, Input: input, Output: output, Batch: 1, Keep: []string{"id"}, Answers: []string{"output", "label"}}); err != nil {
		t.Fatal(err)
	}
	table, err := parquet.Open(output)
	if err != nil {
		t.Fatal(err)
	}
	if want := []string{"id", "y.0", "y.1", "label"}; !slices.Equal(table.Names(), want) {
		t.Errorf("columns %q, want %q", table.Names(), want)
	}
	numbers, err := table.Numbers("y.0", "y.1")
	if err != nil || !slices.Equal(numbers.Values, []float32{2, 4, 6, 8}) {
		t.Errorf("%v: %v", numbers, err)
	}
	if ids, err := table.Classes("id"); err != nil || !slices.Equal(ids.Names, []string{"a", "b"}) {
		t.Errorf("%v: %v", ids, err)
	}
}

func TestColumnsAreKept(t *testing.T) {
	dir := named(t)
	for name, text := range map[string]string{
		"a.csv":   "id,width,length,note\n-7,2,1,\"a, b\"\n8,4,3,=1+1\n",
		"a.jsonl": `{"id": -7, "width": 2, "length": 1, "note": "a, b"}` + "\n" + `{"width": 4, "id": 8, "length": 3, "note": "=1+1"}` + "\n",
	} {
		input, output := file(t, name, text), filepath.Join(t.TempDir(), "out.csv")
		r := predict.Request{Bundle: dir, Input: input, Output: output, Batch: 1, Keep: []string{"note", "id"}}
		if err := answer(r); err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		got, err := os.ReadFile(output)
		if want := "note,id,y.0,y.1\n\"a, b\",-7,2,4\n'=1+1,8,6,8\n"; err != nil || string(got) != want {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
		r.Keep, r.Output = []string{"name"}, output+".csv"
		if err := answer(r); err == nil || !strings.Contains(err.Error(), `"name" to keep`) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestKeptColumnsKeepTheirTypes(t *testing.T) {
	id, note := int64(1<<60+1), "a"
	columns := []parquet.Column{{Name: "id", Zero: &id}, {Name: "zip", Zero: ""}, {Name: "note", Zero: &note}, {Name: "x", Zero: 0.0}}
	const want = `{"id":[1152921504606846977],"zip":["12"],"note":[null],"y":[2]}
{"id":[null],"zip":["007"],"note":["a"],"y":[4]}
`
	dir := double(t, 1)
	for _, input := range []string{
		file(t, "in.csv", "id,zip,note,x\n1152921504606846977,12,,1\n,007,a,2\n"),
		file(t, "in.jsonl", `{"id":1152921504606846977,"zip":"12","note":null,"x":1}`+"\n"+`{"zip":"007","note":"a","x":2}`),
		parquetFile(t, columns, []any{&id, "12", (*string)(nil), 1.0}, []any{(*int64)(nil), "007", &note, 2.0}),
	} {
		r := predict.Request{Bundle: dir, Input: input, Keep: []string{"id", "zip", "note"}}
		if got, _, err := answered(t, r, "out.jsonl"); err != nil || got != want {
			t.Errorf("%s: %s, %v; want %s", input, got, err, want)
		}
		out, _, err := answered(t, r, "out.parquet")
		r.Input = file(t, "out.parquet", out)
		if got, _, again := answered(t, r, "out.jsonl"); err != nil || again != nil || got != strings.NewReplacer("[2]", "[4]", "[4]", "[8]").Replace(want) {
			t.Errorf("%s through Parquet: %s, %v, %v", input, got, err, again)
		}
	}
}

func TestPartitionKeysAreInputsByName(t *testing.T) {
	columns, err := os.ReadFile(parquetFile(t, []parquet.Column{{Name: "length", Zero: 0.0}}, []any{1.0}))
	for name, content := range map[string]string{"0.parquet": string(columns), "0.csv": "length\n1\n", "0.jsonl": `{"length":1}`} {
		dir := filepath.Join(t.TempDir(), "width=3")
		if err := errors.Join(err, os.Mkdir(dir, 0o700), os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600)); err != nil {
			t.Fatal(err)
		}
		for model, want := range map[string]string{named(t): "y.0,y.1\n2,6\n", double(t, 1): "y\n2\n"} {
			if got, _, err := answered(t, predict.Request{Bundle: model, Input: filepath.Dir(dir)}, "out.csv"); err != nil || got != want {
				t.Errorf("%s: %q, %v; want %q", name, got, err, want)
			}
		}
	}
}

// What is only kept doesn't go to the model, whose columns have no names.
func TestKeptColumnsAreNoInput(t *testing.T) {
	dir := double(t, 2)
	for text, want := range map[string]string{
		"label,a,b\nx,1,2\n": "label,y.0,y.1\nx,2,4\n",
		"label,x,y\nx,1,2\n": "label,y.0,y.1\nx,2,4\n",
		"label,a\n7,1\n":     "has 1 columns besides its index, label and kept columns, a row of the model's input x has 2 values",
	} {
		output := filepath.Join(t.TempDir(), "out.csv")
		err := answer(predict.Request{Bundle: dir, Input: file(t, "in.csv", text), Output: output, Batch: 1, Keep: []string{"label"}})
		if !strings.Contains(want, "\n") {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%q: %v, want %s", text, err, want)
			}
			continue
		}
		if got, read := os.ReadFile(output); err != nil || string(got) != want {
			t.Errorf("%q: %q, %v, %v; want %q", text, got, err, read, want)
		}
	}
	err := answer(predict.Request{Bundle: dir, Input: file(t, "in.csv", "y.0,a,b\n1,2,3\n"), Output: filepath.Join(t.TempDir(), "o.csv"), Batch: 1, Keep: []string{"label", "label"}})
	if err == nil || !strings.Contains(err.Error(), `two columns would be named "label"`) {
		t.Errorf("one column twice: %v", err)
	}
}

func TestColumnsAreFoundByTheNamesOfTheTrainingSet(t *testing.T) {
	dir := named(t)
	for name, x := range map[string]struct{ text, want string }{
		"in order.csv":       {"length,width\n1,2\n", "y.0,y.1\n2,4\n"},
		"exchanged.csv":      {"id,width,length\n7,2,1\n", "y.0,y.1\n2,4\n"},
		"respelled.csv":      {"WIDTH, Length\n2,1\n", "y.0,y.1\n2,4\n"},
		"counted.csv":        {"0,1\n1,2\n", "y.0,y.1\n2,4\n"},
		"of other names.csv": {"a,b\n1,2\n", `none of the columns that the model was trained with, "length" …`},
		"one missing.csv":    {"length,height\n1,2\n", "width"},
		"exchanged.jsonl":    {`{"width": 2, "id": 7, "length": 1}` + "\n", "y.0,y.1\n2,4\n"},
		"one missing.jsonl":  {`{"width": 2, "id": 7}` + "\n", "length"},
	} {
		output := filepath.Join(t.TempDir(), "out.csv")
		err := all(dir, file(t, name, x.text), nil, output)
		if !strings.Contains(x.want, "\n") {
			if err == nil || !strings.Contains(err.Error(), x.want) {
				t.Errorf("%s: %v, want an error that names %s", name, err, x.want)
			}
			continue
		}
		if got, read := os.ReadFile(output); err != nil || string(got) != x.want {
			t.Errorf("%s: %q, want %q: %v, %v", name, got, x.want, err, read)
		}
	}
}

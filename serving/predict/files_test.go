package predict_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/predict"
	"github.com/gorun-ml/gorun/worker/data/parquet"
)

func packed(content string) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	w.Write([]byte(content))
	w.Close()
	return b.String()
}

// A rank that has only the stored plan answers a partitioned folder of several formats, in order.
func TestAPartitionedFolder(t *testing.T) {
	model := doubles(t, 2, &bundle.Preprocessing{Columns: []string{"x", "town"}, Table: &bundle.Table{Categories: map[string][]string{"town": {"Aue", "New York"}}}})
	table, want := "x\n", "town,y.0,y.1\n"
	for i := range rows {
		table, want = table+fmt.Sprintln(i), want+fmt.Sprintf("Aue,%d,0\n", 2*i)
	}
	want += "Aue,NaN,0\nAue,2,0\nNew York,2,2\nNew York,NaN,2\nNew York,6,2\n,8,NaN\n"
	columns, err := os.ReadFile(parquetFile(t, []parquet.Column{{Name: "x", Zero: 0.0}}, []any{3.0}))
	dir := t.TempDir()
	for name, content := range map[string]string{
		"_SUCCESS": "", "town=Aue/0.csv": "", "town=Aue/1.csv.gz": packed(table + "\n1\n"),
		"town=New%20York/0.jsonl": "{\"x\": 1}\n{\"x\": NaN}\n", "town=New%20York/1.parquet": string(columns),
		"town=__HIVE_DEFAULT_PARTITION__/0.jsonl.gz": packed(`{"x": 4}`),
	} {
		path := filepath.Join(dir, name)
		err = errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(content), 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, input := range []string{dir, dir + "/*/*"} {
		r := predict.Request{Bundle: model, Input: input, Keep: []string{"town"}, Output: filepath.Join(t.TempDir(), "out.csv"), Batch: 100}
		p, err := predict.New(r, engine.Open)
		if err != nil {
			t.Fatal(err)
		}
		_, claim, err := p.Begin()
		if err != nil {
			t.Fatal(err)
		}
		if p, err = predict.Read(r.Output); err != nil {
			t.Fatal(err)
		}
		w, err := predict.NewWorker(p, engine.Open)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(predict.Run(context.Background(), w, 3, func(int) {}), w.Finish(), claim.Close()); err != nil {
			t.Fatal(err)
		}
		if got, _ := os.ReadFile(r.Output); string(got) != want {
			t.Errorf("%s: %d lines that end with %q, want %d", input, bytes.Count(got, []byte("\n")), got[max(len(got)-60, 0):], rows+7)
		}
	}
	// The gate reads its groups so.
	towns, err := predict.Column(dir+"/town=New%20York", "town")
	if err != nil || !slices.Equal(towns, []string{"New York", "New York", "New York"}) {
		t.Errorf("the partition's column is %q, %v", towns, err)
	}
	if got, err := predict.Column(file(t, "a.gz", packed(string(columns))), "x"); err != nil || !slices.Equal(got, []string{"3"}) {
		t.Errorf("the column of packed Parquet is %q, %v", got, err)
	}
}

func TestEveryRowGetsOneAnswer(t *testing.T) {
	two := doubles(t, 2, &bundle.Preprocessing{Columns: []string{"a", "b"}, Table: &bundle.Table{}})
	one := doubles(t, 1, &bundle.Preprocessing{Columns: []string{"a"}, Table: &bundle.Table{}})
	complete := doubles(t, 2, &bundle.Preprocessing{Columns: []string{"a", "b"}, Table: &bundle.Table{Complete: true}})
	for _, c := range []struct{ model, names, input, want string }{
		{two, "", "a,b\n1,2\n,\n3,4\n,\n", "2,4 NaN,NaN 6,8 NaN,NaN"},
		{two, "a b", ",\n1,2\n", "NaN,NaN 2,4"},
		{two, "b ... a", "1,5,6,2\n", "4,2"},
		{two, "", "id,a,b\nx,1,2\nTotal,3,4\n", "2,4 6,8"},
		{one, "", "a\n\n1\n\n3\n\n", "NaN 2 NaN 6"},
		{one, "", "a\n" + strings.Repeat("\n", 2*predict.PartRows) + "1\n", strings.Repeat("NaN ", 2*predict.PartRows) + "2"},
		{two, "", `[{"a": 1, "b": 2},` + "\n" + `{}, {"b": 3}]`, "2,4 NaN,NaN NaN,6"},
		{one, "", "[" + strings.Repeat(`{"a":1},`, 2*predict.PartRows) + `{"a":2}]`, strings.Repeat("2 ", 2*predict.PartRows) + "4"},
		{two, "", "a,b\nm,kg\n1,2\n", "two rows: join line 2"},
		{two, "", "size,size\na,b\n1,2\n", "two rows: join line 2"},
		{complete, "", "a,b\n1,2\n,\n,\n", "2,4"},
		{complete, "", "a,b\n1,2\n,\n3,4\n", `row 2, column "a": the value is missing`},
	} {
		got, _, err := answered(t, predict.Request{Bundle: c.model, Input: file(t, "in.txt", c.input), Names: strings.Fields(c.names)}, "out.csv")
		if err == nil && strings.Join(strings.Fields(got)[1:], " ") != c.want || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%.40q: %.60q, %v; want %.60q", c.input, got, err, c.want)
		}
	}
}

// A model that takes columns by their position must not get them in another order from the second file.
func TestTheFirstFileOrdersTheColumns(t *testing.T) {
	dir := filepath.Dir(file(t, "a.csv", "p,q\n1,2\n"))
	if err := os.WriteFile(dir+"/b.csv", []byte("q,p\n4,3\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	r := predict.Request{Bundle: double(t, 2), Input: dir}
	for _, r.Columns = range [][]string{nil, {"p", "q"}} {
		if got, _, err := answered(t, r, "out.csv"); err != nil || got != "y.0,y.1\n2,4\n6,8\n" {
			t.Errorf("with --columns %q: %q, %v", r.Columns, got, err)
		}
	}
}

func TestEmptyRowsAtTheEndGetANote(t *testing.T) {
	model := doubles(t, 1, &bundle.Preprocessing{Columns: []string{"a"}, Table: &bundle.Table{}})
	for input, want := range map[string]string{"a,b\n,\n1,2\n": "[]", "a,b\n1,2\n,\n,\n": "no value (2)", "a\n1\n\n": "get no prediction"} {
		p, err := predict.New(predict.Request{Bundle: model, Input: file(t, "in.csv", input), Output: "out.csv", Batch: 1}, engine.Open)
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(p.Notes); !strings.Contains(got, want) {
			t.Errorf("%q: %s, want %s", input, got, want)
		}
	}
}

const (
	arrowFile     = "../../worker/data/parquet/testdata/arrow.parquet"
	durationsFile = "testdata/durations.parquet" // one column, with 90500 ms
)

// A model gets what Arrow's schema declares only where its bundle says that training read the column so.
func TestArrowTypesReachAModelAsInTraining(t *testing.T) {
	texts := parquetFile(t, []parquet.Column{{Name: "zip", Zero: ""}, {Name: "day", Zero: ""}}, []any{"007", "1970-01-03"})
	type table = bundle.Table
	for _, c := range []struct {
		input, column string
		table         *table
		want          string
		noted         bool
	}{
		{arrowFile, "wait", nil, "181000", false},
		{arrowFile, "wait", &table{}, "181000", true},
		{arrowFile, "wait", &table{Spellings: map[string]bundle.Spelling{"wait": {Unit: "s"}}}, "181", false},
		{arrowFile, "wait", &table{Categories: map[string][]string{"wait": {"90.5", "90500"}}}, "2", false},
		{arrowFile, "day", &table{}, "345600000", true},
		{arrowFile, "day", &table{Kinds: map[string]string{"day": "date"}}, "4", false},
		{arrowFile, "day", &table{Kinds: map[string]string{"day": "time"}}, "345600", false},
		{arrowFile, "stamp", &table{}, "14400", true},
		{arrowFile, "at", &table{Kinds: map[string]string{"at": "time"}}, "7200", false},
		{arrowFile, "at", &table{Categories: map[string][]string{"at": {"", "1970-01-01 01:00:00"}}}, "2", false},
		{arrowFile, "store", &table{}, "34", false},
		{arrowFile, "size", &table{Spellings: map[string]bundle.Spelling{"size": {Decimal: ",", Grouped: true}}}, "3", false},
		{arrowFile, "size", &table{Categories: map[string][]string{"size": {"1", "1.5"}}}, "2", false},
		{texts, "zip", &table{}, "14", false},
		{texts, "day", &table{Kinds: map[string]string{"day": "date"}}, "4", false},
	} {
		r := predict.Request{Bundle: doubles(t, 1, &bundle.Preprocessing{Columns: []string{c.column}, Table: c.table}), Input: c.input, Output: "out.csv", Batch: 1}
		got, _, err := answered(t, r, "out.csv")
		if err != nil {
			t.Errorf("%s for %+v: %v", c.column, c.table, err)
			continue
		}
		want, _ := strconv.ParseFloat(c.want, 64)
		if x, _ := strconv.ParseFloat(strings.Fields(got)[1], 64); x != want {
			t.Errorf("%s for %+v: %q, want %s", c.column, c.table, got, c.want)
		}
		if p, _ := predict.New(r, engine.Open); strings.Contains(fmt.Sprint(p.Notes), "stored integers") != c.noted {
			t.Errorf("%s for %+v has the notes %q", c.column, c.table, p.Notes)
		}
	}
	for unit, want := range map[string]float64{"": 90500, "s": 90.5} {
		if got, err := predict.Targets(arrowFile, "wait", bundle.Spelling{Unit: unit}); err != nil || !slices.Equal(got, []float64{want}) {
			t.Errorf("labels with the unit %q: %v, %v; want %v", unit, got, err, want)
		}
	}
	for unit, want := range map[string]float64{"": 90500, "s": 90.5} {
		if got, err := predict.Targets(durationsFile, "", bundle.Spelling{Unit: unit}); err != nil || !slices.Equal(got, []float64{want}) {
			t.Errorf("a file of labels with the unit %q: %v, %v; want %v", unit, got, err, want)
		}
	}
	if got, err := predict.Column(arrowFile, "wait"); err != nil || !slices.Equal(got, []string{"90500"}) {
		t.Errorf("kept durations: %q, %v", got, err)
	}
}

// A folder's name doesn't fill the gaps in a column that the file has itself.
func TestAFilesOwnColumnOverridesItsPartition(t *testing.T) {
	model := doubles(t, 2, &bundle.Preprocessing{Columns: []string{"x", "rate"}, Table: &bundle.Table{}})
	path := filepath.Join(t.TempDir(), "rate=5", "in.jsonl")
	if err := errors.Join(os.Mkdir(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(`{"x": 1}`+"\n"+`{"x": 2, "rate": 3}`), 0o600)); err != nil {
		t.Fatal(err)
	}
	if got, _, err := answered(t, predict.Request{Bundle: model, Input: path}, "out.csv"); err != nil || got != "y.0,y.1\n2,NaN\n4,6\n" {
		t.Errorf("%q, %v", got, err)
	}
}

// Writers omit nulls, so only the first row of the whole input must have a kept key.
func TestALaterFileMayLackAKeptKey(t *testing.T) {
	dir := filepath.Dir(file(t, "a.jsonl", `{"id": "p", "a": 1}`))
	if err := os.WriteFile(dir+"/b.jsonl", []byte(`{"a": 2}`), 0o600); err != nil {
		t.Fatal(err)
	}
	model := doubles(t, 1, &bundle.Preprocessing{Columns: []string{"a"}, Table: &bundle.Table{}})
	if got, _, err := answered(t, predict.Request{Bundle: model, Input: dir, Keep: []string{"id"}}, "out.csv"); err != nil || got != "id,y\np,2\n,4\n" {
		t.Errorf("%q, %v", got, err)
	}
}

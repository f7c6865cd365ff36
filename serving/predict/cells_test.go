package predict_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/serving/predict"
	"github.com/gorun-ml/gorun/worker/data/parquet"
)

// flights answers with twice the numbers that it makes of a row.
func flights(t *testing.T) string {
	return doubles(t, 4, &bundle.Preprocessing{Columns: []string{"air time", "carrier", "night", "day"}, Table: &bundle.Table{
		Categories: map[string][]string{"carrier": {"7", "AA", "UA"}}, Kinds: map[string]string{"night": "boolean", "day": "date"},
	}})
}

// answered is what a request writes, and its warnings.
func answered(t *testing.T, r predict.Request, output string) (text, warnings string, err error) {
	t.Helper()
	r.Output, r.Batch = filepath.Join(t.TempDir(), output), 100
	p, err := predict.New(r, engine.Open)
	if err == nil {
		err = answer(r)
	}
	if err != nil {
		return "", "", err
	}
	written, err := os.ReadFile(r.Output)
	return string(written), fmt.Sprint(p.Unseen), err
}

func parquetFile(t *testing.T, columns []parquet.Column, rows ...[]any) string {
	t.Helper()
	var b strings.Builder
	w, err := parquet.NewWriter(&b, columns)
	for _, row := range rows {
		if err == nil {
			err = w.Write(row)
		}
	}
	if err != nil || w.Close() != nil {
		t.Fatal(err)
	}
	return file(t, "in.parquet", b.String())
}

// The model of a table reads the same rows alike in each format.
func TestTheRowsOfATable(t *testing.T) {
	dir := flights(t)
	const want = "id,y.0,y.1,y.2,y.3\na,3,4,2,4\nb,NaN,NaN,0,NaN\nc,4,0,0,2\nd,6,NaN,2,2\n"
	const warning = `[row 2, column "carrier": training never saw "ZZ", nor "YY": taken as missing, in 2 rows]`
	for _, input := range []string{
		file(t, "in.csv", "day,id,Carrier,late,air_time,night\n1970-01-03,a,UA,,1.5,true\nnull,b,ZZ,x,NA,False\n1970-01-02,c,7.0,,2,0\n1970-01-02,d,YY,,3,TRUE\n"),
		file(t, "german.csv", "day;id;carrier;air time;night\n1970-01-03;a; UA ;1,5;true\n;b;ZZ;;false\n1970-01-02;c;7;2,000;false\n1970/01/02;d;YY;3;true\n"),
		file(t, "in.jsonl", `{"id":"a","day":"1970-01-03","carrier":"UA","air time":1.5,"night":true,"more":[1]}
			{"id":"b","carrier":"ZZ","air time":null,"night":false}
			{"id":"c","day":"1970-01-02","carrier":7,"air time":"2","night":false}
			{"id":"d","day":"1970-01-02","carrier":"YY","air time":3,"night":true}`),
		parquetFile(t, []parquet.Column{{Name: "night", Zero: false}, {Name: "id", Zero: ""}, {Name: "carrier", Zero: ""}, {Name: "air time", Zero: ""}, {Name: "day", Zero: ""}},
			[]any{true, "a", "UA", "1.5", "1970-01-03"}, []any{false, "b", "ZZ", "", ""}, []any{false, "c", "7", "2", "1970-01-02"}, []any{true, "d", "YY", "3", "1970-01-02"}),
	} {
		got, warnings, err := answered(t, predict.Request{Bundle: dir, Input: input, Keep: []string{"id"}}, "out.csv")
		if err != nil || got != want || warnings != warning {
			t.Errorf("%s: %q, %s, %v\nwant %q, %s", filepath.Base(input), got, warnings, err, want, warning)
		}
	}
	got, _, err := answered(t, predict.Request{
		Bundle: dir, Input: file(t, "in.csv", "y,b,c,d\n,AA,true,\n"), Columns: []string{"y", "b", "c", "d"}, Missing: []string{"5"}, Keep: []string{"y"},
	}, "out.jsonl")
	if want := `{"y":null,"predicted_y":[10,2,2,10]}` + "\n"; err != nil || got != want {
		t.Errorf("other names, and --missing: %q, %v; want %q", got, err, want)
	}
}

func TestBadRowsOfATable(t *testing.T) {
	dir := flights(t)
	const head, row = "air time,carrier,night,day\n", "1,AA,true,\n"
	for _, c := range []struct{ name, text, want string }{
		{"in.csv", "carrier,night\nAA,true\n", `in.csv has no columns "air time", "day", which the model was trained with`},
		{"in.csv", "day," + head + "," + row, `in.csv has the column "day" twice`},
		{"in.csv", head, "in.csv has no rows"},
		{"in.csv", head + strings.Repeat(row, 1500) + "long,AA,true,\n", `in.csv, row 1501, column "air time": "long" is not a number`},
		{"in.csv", head + "1e99,AA,true,\n", `row 1, column "air time": "1e99" is no`},
		{"in.csv", head + `"1,234",AA,true,`, `"1,234" may be thousands or a fraction`},
		{"in.csv", head + "1,AA,2,\n", `"2" is not a boolean`},
		{"in.csv", head + "1,AA,true,19753\n", `"19753" is not a date`},
		{"in.csv", head + "1,AA,true,soon\n", `row 1, column "day": "soon" is not a date`},
		{"in.csv", head + strings.Repeat(row, 1500) + "1,ZZ,true,\n", `in.csv, row 1501, column "carrier": training never saw "ZZ": correct it, or omit --strict`},
		{"in.jsonl", `{"air time":1,"carrier":"AA"}` + "\n" + `{"day":null}`, `in.jsonl has no column "night"`},
		{"in.jsonl", `{"air time":[1],"carrier":"AA","night":0,"day":0}`, `row 1, column "air time": [1] is not a single value`},
		{"in.jsonl", "[1,2]", "row 1: has 2 values, the model takes 4"},
		{"in.jsonl", "null", "row 1: is null: want an object"},
		{"in.svm", "1 1:2\n", "a libsvm file has none"},
	} {
		_, _, err := answered(t, predict.Request{Bundle: dir, Input: file(t, c.name, c.text), Strict: true}, "out.csv")
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%.60q: %v, want %s", c.text, err, c.want)
		}
	}
}

// Workers take the parts of a Parquet file in any order.
func TestPartsOfATableInParquet(t *testing.T) {
	var cells [][]any
	want := "id,y.0,y.1\n"
	for i := range int64(rows + 3*predict.PartRows) {
		cells = append(cells, []any{i, float64(i % 2), float32(i)})
		want += fmt.Sprintf("%d,%d,%d\n", i, 2*i, 2*(1-i%2))
	}
	dir := doubles(t, 2, &bundle.Preprocessing{Columns: []string{"x", "zone"}, Table: &bundle.Table{Categories: map[string][]string{"zone": {"1", "0"}}}})
	input := parquetFile(t, []parquet.Column{{Name: "id", Zero: int64(0)}, {Name: "zone", Zero: 0.0}, {Name: "x", Zero: float32(0)}}, cells...)
	if got, _, err := answered(t, predict.Request{Bundle: dir, Input: input, Keep: []string{"id"}}, "out.csv"); err != nil || got != want {
		t.Errorf("%d bytes, want %d: %.50q, %v", len(got), len(want), got, err)
	}
}

// A rank has only the plan's file, and reads by it as the process that planned.
func TestARankReadsATable(t *testing.T) {
	out := filepath.Join(t.TempDir(), "out.csv")
	p, err := predict.New(predict.Request{Bundle: flights(t), Input: file(t, "in.csv", "day,night,carrier,air time\n,true,UA,4\n"), Output: out, Batch: 8}, engine.Open)
	if err != nil {
		t.Fatal(err)
	}
	_, claim, err := p.Begin()
	if err != nil {
		t.Fatal(err)
	}
	defer claim.Close()
	if p, err = predict.Read(out); err != nil {
		t.Fatal(err)
	}
	w, err := predict.NewWorker(p, engine.Open)
	if err == nil {
		err = predict.Run(context.Background(), w, 1, func(int) {})
	}
	if err == nil {
		err = w.Finish()
	}
	if got, _ := os.ReadFile(out); err != nil || string(got) != "y.0,y.1,y.2,y.3\n8,4,2,NaN\n" {
		t.Errorf("%q, %v", got, err)
	}
}

// Sparse rows are made dense a few at a time, or never where the model begins with a Gemm.
func TestWideSparseRows(t *testing.T) {
	wideSparseRows(t, onnx.Node{Op: "MatMul", In: []string{"x", "w"}, Out: []string{"dot"}}, 300)
	wideSparseRows(t, onnx.Node{Op: "Gemm", In: []string{"x", "w", "b"}, Out: []string{"dot"}}, 3000)
}

func wideSparseRows(t *testing.T, product onnx.Node, rows int) {
	const width = 1 << 18
	weights := make([]float32, width)
	weights[0], weights[width-1] = 1, 10
	dir := filepath.Join(t.TempDir(), "wide")
	_, err := bundle.Write(dir, bundle.Version{
		Preprocessing: &bundle.Preprocessing{Table: &bundle.Table{Sparse: true, Numbered: &bundle.Numbered{From: 1, Count: width}}},
		Model: &onnx.Model{
			Name:    "wide",
			Inputs:  []onnx.Value{{Name: "x", Type: onnx.Float32, Shape: []onnx.Dim{{Name: "rows"}, {Size: width}}}},
			Outputs: []onnx.Value{{Name: "y", Type: onnx.Float32, Shape: []onnx.Dim{{Name: "rows"}, {Size: 1}}}},
			Tensors: []onnx.Tensor{{Name: "w", Type: onnx.Float32, Shape: []int{width, 1}, Data: floats(weights...)}, {Name: "b", Type: onnx.Float32, Shape: []int{1}, Data: floats(0)}},
			Nodes:   []onnx.Node{product, {Op: "Identity", In: []string{"dot"}, Out: []string{"y"}}},
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	input := file(t, "in.svm", "# clicks\n"+strings.Repeat(fmt.Sprintf("-1 qid:3 1:2 %d:0.5 # a\n1:3 %d:1\n+1\n", width, width+1), rows/3))
	r := predict.Request{Bundle: dir, Input: input, Output: filepath.Join(t.TempDir(), "out.csv"), Batch: 256, Keep: []string{"label"}}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	if err := answer(r); err != nil {
		t.Fatal(err)
	}
	runtime.ReadMemStats(&after)
	if took, dense := after.TotalAlloc-before.TotalAlloc, uint64(4*width*rows); took > dense/2 {
		t.Errorf("%d bytes were allocated for rows that have %d when they are dense", took, dense)
	}
	if got, _ := os.ReadFile(r.Output); string(got) != "label,y\n"+strings.Repeat("-1,7\n,3\n+1,0\n", rows/3) {
		t.Errorf("%.60q", got)
	}
	p, err := predict.New(r, engine.Open)
	if want := fmt.Sprintf("[row 2: training never saw the index %d: left out, %d in all]", width+1, rows/3); err != nil || fmt.Sprint(p.Unseen) != want {
		t.Errorf("%v, %v; want %s", p.Unseen, err, want)
	}
}

func TestTargetsKeepTheirSpelling(t *testing.T) {
	path := file(t, "test.csv", "x;y\n1;1.200 €\n")
	got, err := predict.Targets(path, "y", bundle.Spelling{Decimal: ",", Grouped: true, Unit: "€"})
	if err != nil || fmt.Sprint(got) != "[1200]" {
		t.Errorf("%v, %v; want 1200", got, err)
	}
}

func TestStoredNumbersAreNoPercentages(t *testing.T) {
	dir := doubles(t, 2, &bundle.Preprocessing{Columns: []string{"x", "share"}, Table: &bundle.Table{Spellings: map[string]bundle.Spelling{"share": {Unit: "%"}}}})
	columns := []parquet.Column{{Name: "x", Zero: 0.0}, {Name: "share", Zero: 0.0}}
	_, _, err := answered(t, predict.Request{Bundle: dir, Input: parquetFile(t, columns, []any{1.0, 0.0}, []any{1.0, 0.451})}, "out.csv")
	if want := `row 2, column "share": 0.451 may be a percentage or a fraction`; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%v, want %s", err, want)
	}
}

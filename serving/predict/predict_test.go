package predict_test

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
	"github.com/gorun-ml/gorun/serving/internal/onnxtest"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/serving/predict"
)

// double is a bundle whose model answers with twice its inputs.
func double(t *testing.T, width int) string { return doubles(t, width, nil) }

func doubles(t *testing.T, width int, prepared *bundle.Preprocessing) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "double")
	two := onnx.Tensor{Name: "two", Type: onnx.Float32, Shape: []int{1}, Data: floats(2)}
	_, err := bundle.Write(dir, bundle.Version{Preprocessing: prepared, Model: onnxtest.Elementwise("Mul", width, two)})
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// A folder with a model and its digest is a bundle: other programs make no more.
func TestABundleOfAnotherProgram(t *testing.T) {
	full, bare := double(t, 1), filepath.Join(t.TempDir(), "bare")
	model, err := os.ReadFile(filepath.Join(full, "1", "model.onnx"))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(filepath.Join(bare, "1"), 0o755); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{"1/model.onnx": string(model), "SHA256SUMS": fmt.Sprintf("%x  1/model.onnx\n", sha256.Sum256(model))} {
		if err := os.WriteFile(filepath.Join(bare, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	out := filepath.Join(t.TempDir(), "out.csv")
	if err := all(bare, file(t, "in.csv", "x\n1\n2\n"), nil, out); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(out); err != nil || string(got) != "y\n2\n4\n" {
		t.Errorf("%q: %v", got, err)
	}
	if d, err := bundle.Describe(bare, 1); err != nil || d.Parameters != 1 || d.Preprocessing != nil {
		t.Errorf("%+v: %v", d, err)
	}
}

// A row of a model of texts has any length, which CSV can't express.
func TestRowsOfAnyLength(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "lengths")
	shape := []onnx.Dim{{Name: "rows"}, {Name: "length"}}
	_, err := bundle.Write(dir, bundle.Version{Model: &onnx.Model{
		Name:    "lengths",
		Inputs:  []onnx.Value{{Name: "x", Type: onnx.Float32, Shape: shape}},
		Outputs: []onnx.Value{{Name: "y", Type: onnx.Float32, Shape: shape}},
		Nodes:   []onnx.Node{{Op: "Neg", Name: "neg", In: []string{"x"}, Out: []string{"y"}}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	out := filepath.Join(t.TempDir(), "out.jsonl")
	if err := all(dir, file(t, "in.jsonl", "[1,2,3]\n[4,5,6]\n"), nil, out); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(out); err != nil || string(got) != "[-1,-2,-3]\n[-4,-5,-6]\n" {
		t.Errorf("%q: %v", got, err)
	}
	for want, x := range map[string][2]string{
		"row 2: x: a row of shape [1] after others of [2]": {file(t, "in.jsonl", "[1,2]\n[3]\n"), "a.jsonl"},
		"give a .jsonl, .parquet or .npy file":             {file(t, "in.csv", "x\n1\n"), "b.jsonl"},
		"write .jsonl":                                     {file(t, "in.jsonl", "[1,2]\n"), "c.csv"},
	} {
		if err := all(dir, x[0], nil, filepath.Join(t.TempDir(), x[1])); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

var floats = numeric.Encode[float32]

func file(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

// all computes everything in this process.
func all(dir, input string, columns []string, output string) error {
	return answer(predict.Request{Bundle: dir, Input: input, Columns: columns, Output: output, Batch: 100})
}

func answer(r predict.Request) error {
	p, err := predict.New(r, engine.Open)
	if err != nil {
		return err
	}
	w, err := predict.NewWorker(p, engine.Open)
	if err != nil {
		return err
	}
	_, claim, err := p.Begin()
	if err != nil {
		return err
	}
	if err := predict.Run(context.Background(), w, 3, func(int) {}); err != nil {
		return errors.Join(err, claim.Close())
	}
	return errors.Join(w.Finish(), claim.Close())
}

const rows = 3*predict.PartRows + 17

// TestFormats has the same rows in each format that is read, and each that is written.
func TestFormats(t *testing.T) {
	dir := double(t, 2)
	table, lines, array := "\ufeffid,x.1,x.0\n", "", npyHead("<f4", rows, 2)
	wantCSV, wantLines, wantArray := "y.0,y.1\n", "", npyHead("<f4", rows, 2)
	for i := range rows {
		a, b := float32(i)/4, float32(-i)
		table += fmt.Sprintf("row %d,%v,\" %v\"\n", i, b, a)
		lines += fmt.Sprintf("[%v, %v]\n", a, b)
		array += string(floats(a, b))
		wantCSV += fmt.Sprintf("%v,%v\n", 2*a, 2*b)
		wantLines += fmt.Sprintf("[%v,%v]\n", 2*a, 2*b)
		wantArray += string(floats(2*a, 2*b))
	}
	inputs := []string{file(t, "in.csv", table), file(t, "in.jsonl", lines), file(t, "in.npy", array)}
	for _, input := range inputs {
		for _, o := range []struct{ name, want string }{{"out.csv", wantCSV}, {"out.jsonl", wantLines}, {"out.npy", wantArray}} {
			output := filepath.Join(t.TempDir(), o.name)
			if err := all(dir, input, nil, output); err != nil {
				t.Errorf("%s to %s: %v", input, o.name, err)
				continue
			}
			got, err := os.ReadFile(output)
			if err != nil || string(got) != o.want {
				t.Errorf("%s to %s: %d bytes, want %d (%v)", input, o.name, len(got), len(o.want), err)
			}
			if left, _ := filepath.Glob(output + ".*"); len(left) > 0 {
				t.Errorf("left behind: %v", left)
			}
		}
	}
}

// npyHead is the start of a file with two dimensions.
func npyHead(kind string, rows, columns int) string {
	text := fmt.Sprintf("{'descr': '%s', 'fortran_order': False, 'shape': (%d, %d,), }", kind, rows, columns)
	text += strings.Repeat(" ", 63-(len(text)+10)%64) + "\n"
	return "\x93NUMPY\x01\x00" + string(binary.LittleEndian.AppendUint16(nil, uint16(len(text)))) + text
}

// TestOrdinaryFiles has the same two rows as people and programs save them.
func TestOrdinaryFiles(t *testing.T) {
	dir := double(t, 2)
	utf16 := func(text string) string {
		out := "\xff\xfe"
		for _, c := range text {
			out += string([]byte{byte(c), byte(c >> 8)})
		}
		return out
	}
	for _, x := range []struct{ name, text, columns, missing, want string }{
		{"in.csv", "\ufeff\"x.0\",\"x.1\"\r\n1,2\r\n3,4.5\r\n", "", "", ""},
		{"in.csv", "x.0;x.1\n1;2\n3;4,5\n;\n", "", "", ""},
		{"in.csv", "city,x.1,x.0\nK\xf6ln,2,1\nZ\xfcrich,4.5,3\n", "", "", ""},
		{"in.csv", "Flowers\n\nB,A\n2,1\n4.5,3\n", "a,b", "", ""},
		{"in.TSV", utf16("x.0\tx.1\r\n1\t2\r\n3\t4.5\r\n"), "", "", ""},
		{"in.csv", "x.0,x.1\n1,2\nn/a,4.5\n", "", "3", ""},
		{"in.csv", "x.0,x.1\n1,\n,4.5\n", "", "3,2", ""},
		{"in.jsonl", "\ufeff[1,2]\n \n[3,4.5]\n", "", "", ""},
		{"in.jsonl", utf16("[1,2]\n[3,4.5]\n"), "", "", ""},
		{"in.jsonl", `{"b": 2, "city": "Bonn", "a": 1}` + "\n" + `{"a": 3, "b": "4.5"}`, "a,b", "", ""},
		{"in.jsonl", `{"b": 2, "a": 1}` + "\n" + `{"a": null, "b": 4.5}`, "a,b", "3", ""},
		{"in.jsonl", "[1,2]\n[null,4.5]\n", "", "3", ""},
		{"in.jsonl", `{"x.1": 2, "x.0": 1}` + "\n" + `{"x.0": 3, "x.1": 4.5}`, "", "", ""},

		{"in.csv", "x.0,x.1\n1,2\n,4.5\n", "", "", `row 2, column "x.0": "" is not a number: the value is missing: fill it in, or set a replacement with --missing`},
		{"in.csv", "5.1,3.5,setosa\n4.9,3,setosa\n", "", "", "begins with a row of numbers"},
		{"in.csv", "x.0;x.1\n1;1,234\n3;4,5\n", "", "", `"1,234" may be thousands or a fraction`},
		{"in.csv", "x.0;x.1\n1;1.234\n3;4,5\n", "", "", `column "x.1": line 3 has a number with a decimal comma, line 2 one with a point`},
		{"in.csv", "x.0;x.1\n2.000;0,5\n3;4\n", "", "", "line 2 has a number with a decimal comma, so a point in line 2 may be a thousands separator"},
		{"in.jsonl", "[1,2]\n[null,4.5]\n", "", "", "row 2: x[0]: \"\" is not a number: the value is missing: fill it in, or set a replacement with --missing"},
		{"in.csv", "x.0,x.1\n1,2\n", "", "1,2,3", "--missing has 3 values, but an input row has 2"},
		{"in.csv", "x.0,x.1\n1,2\n", "", "mean", `--missing "mean" is not a number`},
		{"in.jsonl", `{"a": 1, "city": "Bonn", "b": 2}` + "\n" + `{"b": 4.5, "a": 3}`, "", "", ""}, // with a warning
		{"in.jsonl", `{"b": 2, "a": 1, "c": 3}`, "", "", `row 1: has no x: the row has ["b" "a" "c"], so list the input columns with --columns`},
		{"in.jsonl", `{"b": 2, "a": 1}` + "\n" + `{"b": 2}`, "a,b", "", `row 2: has no "a"`},
		{"in.jsonl", "[\n[1,2],\n[3,4]\n]", "", "", "row 1 is not JSON: want one row per line, not an array or object that spans several"},
	} {
		list := func(s string) []string {
			if s == "" {
				return nil
			}
			return strings.Split(s, ",")
		}
		output := filepath.Join(t.TempDir(), "out.csv")
		err := answer(predict.Request{Bundle: dir, Input: file(t, x.name, x.text), Columns: list(x.columns), Missing: list(x.missing), Output: output, Batch: 100})
		if x.want != "" {
			if err == nil || !strings.Contains(err.Error(), x.want) {
				t.Errorf("%q: %v, want %s", x.text, err, x.want)
			}
			continue
		}
		if got, _ := os.ReadFile(output); err != nil || string(got) != "y.0,y.1\n2,4\n6,9\n" {
			t.Errorf("%q: %q (%v)", x.text, got, err)
		}
	}
}

// TestPartsOfOtherEncodings begins to read in the middle of texts of UTF-16, which fill blocks.
func TestPartsOfOtherEncodings(t *testing.T) {
	table, lines, want := "x\n", "", "y\n"
	for i := range rows {
		table += fmt.Sprintln(i)
		lines += fmt.Sprintf("[%d]\n", i)
		want += fmt.Sprintln(2 * i)
	}
	dir := double(t, 1)
	for name, text := range map[string]string{"in.csv": table, "in.jsonl": lines} {
		in := []byte("\xff\xfe")
		for _, c := range []byte(text) {
			in = append(in, c, 0)
		}
		output := filepath.Join(t.TempDir(), "out.csv")
		if err := all(dir, file(t, name, string(in)), nil, output); err != nil {
			t.Error(err)
		}
		if got, err := os.ReadFile(output); err != nil || string(got) != want {
			t.Errorf("%s: %d bytes, want %d (%v)", name, len(got), len(want), err)
		}
	}
}

func TestBadInput(t *testing.T) {
	dir := double(t, 2)
	for _, x := range []struct{ name, text, columns, output, want string }{
		{"in.txt", "1 1:2", "", "out.csv", "in.txt is libsvm, which only models from gorun learn accept"},
		{"in.csv", "a,b\n1,2\n", "", "out.xls", "out.xls: the output must be a .csv, .jsonl, .npy or .parquet file"},
		{"in.csv", "", "", "out.csv", "in.csv is empty"},
		{"in.csv", "a,b\n", "", "out.csv", "in.csv has no rows"},
		{"in.csv", "0,1.5\n1,2\n", "", "out.csv", "in.csv begins with a row of numbers: add a header line with the column names"},
		{"in.csv", "1,1\n1,2\n", "", "out.csv", "in.csv begins with a row of numbers: add a header line with the column names"},
		{"in.csv", "0,2\n1,2\n", "", "out.csv", "in.csv begins with a row of numbers: add a header line with the column names"},
		{"in.csv", "1,2\n1,2\n", "", "out.csv", "in.csv begins with a row of numbers: add a header line with the column names"},
		{"in.csv", "1,2\n", "", "out.csv", "in.csv begins with a row of numbers: add a header line with the column names"},
		{"in.csv", "x.1,a\n1,2\n", "", "out.csv", `in.csv has no column "x.0": add or rename columns`},
		{"in.csv", "a,b,c\n1,2,3\n", "", "out.csv", "in.csv has 3 columns, a row of the model's input x has 2 values: choose them with --columns"},
		{"in.csv", "a,b,c\n1,2,3\n", "a", "out.csv", `in.csv has one value per row in column "a", and the model's input x takes 2`},
		{"in.csv", ",a\n0,2\n", "", "out.csv", "in.csv has 1 columns besides its index"},
		{"in.csv", "Unnamed: 0,a\n0,2\n", "", "out.csv", "in.csv has 1 columns besides its index"},
		{"in.jsonl", `{"__index_level_0__":0,"a":2}`, "", "out.csv", "in.jsonl, row 1: has no x"},
		{"in.csv", "a,b,c\n1,2,3\n", "a,d", "out.csv", `in.csv has no column "d", only ["a" "b" "c"]`},
		{"in.csv", "a,b\n1,2\n3\n", "", "out.csv", "in.csv: line 3 has 1 fields, want 2"},
		{"in.csv", "a,b\n1,2\n3,four\n", "", "out.csv", `in.csv, row 2, column "b": "four" is not a number`},
		{"in.jsonl", "[1,2]\n[3\n", "", "out.csv", "in.jsonl, row 2 is not JSON"},
		{"in.jsonl", "[1,2]\n\n[3]\n", "", "out.csv", "in.jsonl, row 2: x has 1 numbers, want 2"},
		{"in.jsonl", `{"y":[1,2],"z":[1,2]}`, "", "out.csv", "in.jsonl, row 1: has no x"},
		{"in.npy", "nonsense", "", "out.csv", "is not a .npy file"},
		{"in.npy", npyHead("<f4", 1, 3) + "123412341234", "", "out.csv", "in.npy has the shape [1 3]: x has 3 numbers, want 2"},
		{"in.csv", "a,b\n1,2\ninf,4\n", "", "out.jsonl", "row 2: output y has +Inf, which JSON can't carry: write .csv or .npy"},
	} {
		var columns []string
		if x.columns != "" {
			columns = strings.Split(x.columns, ",")
		}
		err := all(dir, file(t, x.name, x.text), columns, filepath.Join(t.TempDir(), x.output))
		if err == nil || !strings.Contains(err.Error(), x.want) {
			t.Errorf("%s: %v, want %s", x.name, err, x.want)
		}
	}
}

func TestAnOutputWithOtherRowsIsRefused(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "flat")
	_, err := bundle.Write(dir, bundle.Version{Model: &onnx.Model{
		Name:    "flat",
		Inputs:  []onnx.Value{{Name: "x", Type: onnx.Float32, Shape: []onnx.Dim{{Name: "rows"}, {Size: 2}}}},
		Outputs: []onnx.Value{{Name: "y", Type: onnx.Float32, Shape: []onnx.Dim{{Name: "elements"}, {Size: 1}}}},
		Nodes: []onnx.Node{{
			Op: "Flatten", Name: "flatten", In: []string{"x"}, Out: []string{"y"},
			Attributes: []onnx.Attribute{{Name: "axis", Value: int64(2)}},
		}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	const want = "output y has the shape [4 1], whose first dimension is not the batch dimension"
	err = all(dir, file(t, "in.jsonl", "[1,2]\n[3,4]\n"), nil, filepath.Join(t.TempDir(), "out.csv"))
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%v, want %q", err, want)
	}
}

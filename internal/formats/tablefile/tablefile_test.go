package tablefile

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/text"
)

func saved(t *testing.T, name, content string) File {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return File{Name: name, Path: path}
}

func packed(content string) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	io.WriteString(w, content)
	w.Close()
	return b.String()
}

func TestFormatsAreDetected(t *testing.T) {
	for _, c := range []struct{ name, content, want string }{
		{"a.txt", "x\ty\n1\t2\n", "CSV"},
		{"a.csv", "x,y\n1,\x002\n", "CSV"},
		{"a.csv", "2024-01-31 12:30\n", "CSV"},
		{"a.csv", "{x},y\n1,2\n", "CSV"},
		{"a.csv", "1 3:0.5\n", "libsvm"},
		{"rank.train", "# made\n2 qid:1 3:0.5\n", "libsvm"},
		{"rank.train.gz", packed("0\n1 3:0.5\n"), "libsvm"},
		{"rows", packed(`{"x": 1}`), "JSON Lines"},
		{"rows.txt", "\xff\xfe[\x001\x00]\x00", "JSON Lines"},
		{"a.bin", "PAR1\x15\x00", "Parquet"},
		{"a.parquet", "PARE\x9c\x01\x02", "is an encrypted Parquet file"},
		{"a.csv", "PARENT,y\n1,2\n", "CSV"},
		{"a.feather", "ARROW1\x00\x00", "is a Feather"},
		{"a.zip", "PK\x03\x04" + strings.Repeat("\x00", 26) + "PK\x05\x06" + strings.Repeat("\x00", 18), "is a zip archive: unpack it"},
		{"a.xlsx", "PK\x03\x04\x00", "is a zip archive or a workbook that is cut off"},
		{"a.png", "\x89PNG\r\n\x1a\n\x00\x00\x00\rIHDR\x00\x00\x01", "is a binary file"},
		{"a.csv.gz", packed("x,y\n1,2\n")[:20], "is cut off or damaged"},
	} {
		r, err := Open(saved(t, c.name, c.content), Options{})
		got := string(r.Format)
		if err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, c.want) {
			t.Errorf("%s with %.20q: %s, want %s", c.name, c.content, got, c.want)
		}
	}
}

func TestFoldersAreListed(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{
		"t/_SUCCESS", "t/README.txt", "t/_day=a%2Fb/x.csv.gz", "t/_temporary/x.csv", "t/~$x.xlsx", "t/out.csv.parts/part-0",
		"hive/k=50%/000000_0", "hive/notes.txt", "texts/a.txt",
	} {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(os.Symlink("../hive", dir+"/texts/link"), os.Symlink(".", dir+"/t/loop")); err != nil {
		t.Fatal(err)
	}
	t.Chdir(dir)
	for path, want := range map[string]string{
		"t":           "t/_day=a%2Fb/x.csv.gz [{_day a/b false}] [t/README.txt]",
		"t/_*/x.*":    "t/_day=a%2Fb/x.csv.gz [{_day a/b false}] []",
		"hive/k=50%":  "hive/k=50%/000000_0 [{k 50% true}] []",
		"texts":       "texts/link/k=50%/000000_0 [{k 50% false}] [texts/a.txt texts/link/notes.txt]",
		"t/*.parquet": "t/*.parquet: no such file or directory",
	} {
		files, skipped, err := List(path)
		got := ""
		for _, f := range files {
			got += fmt.Sprint(f.Name, " ", f.Partition, " ")
		}
		got += fmt.Sprint(skipped)
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%s: %s, want %s", path, got, want)
		}
	}
}

// Rows of a packed file are found in any order, and reading on doesn't unpack the file again.
func TestPlacesInGzip(t *testing.T) {
	var content strings.Builder
	const rows = 40000
	for i := range rows {
		fmt.Fprintf(&content, "[%099d]\n", i)
	}
	r, err := Open(saved(t, "a.jsonl.gz", packed(content.String())), Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Release()
	for _, c := range []struct{ row, streams int }{{20000, 1}, {20001, 1}, {30000, 1}, {5, 2}, {30100, 2}} {
		lines, err := r.Lines(new(Header), text.Place{File: 102 * int64(c.row)})
		if err != nil {
			t.Fatal(err)
		}
		line, err := lines.Read()
		if want := fmt.Sprintf("[%099d]", c.row); err != nil || string(line) != want {
			t.Errorf("row %d is %s, %v", c.row, line, err)
		}
		lines.Close()
		if len(r.streams.idle) != c.streams {
			t.Errorf("after row %d there are %d streams, want %d", c.row, len(r.streams.idle), c.streams)
		}
	}
}

func TestColumnsOfJSON(t *testing.T) {
	r, err := Open(saved(t, "a.jsonl", `{"n": 1, "digits": "12", "day": "2024-01-31", "code": 7, "gaps": "NA", "a\"b": {"c": ["NaN", NaN]}}
		{ "code" : "007", "gaps": 2.5, "n": "3", "late": true, "none": [ ] }`), Options{})
	if err != nil {
		t.Fatal(err)
	}
	h := new(Header)
	if err := r.Columns(h); err != nil {
		t.Fatal(err)
	}
	var got []string
	for k, name := range h.Names {
		got = append(got, name+map[Type]string{Text: ":text"}[h.Types[k]])
	}
	if want := `n digits:text day code:text gaps a"b.c[0] a"b.c[1] late`; strings.Join(got, " ") != want {
		t.Errorf("%s, want %s", got, want)
	}
}

// lines returns the rows of JSON Lines or an array, and finds each again by its place.
func lines(t *testing.T, f File) string {
	r, err := Open(f, Options{})
	if err != nil {
		return err.Error()
	}
	defer r.Release()
	h, err := r.Header()
	if err == nil {
		err = r.Columns(h)
	}
	if err != nil {
		return err.Error()
	}
	all, _ := r.Lines(h, text.Place{})
	defer all.Close()
	var rows []string
	for row, err := all.Read(); err == nil; row, err = all.Read() {
		rows = append(rows, fmt.Sprintf("%d:%s", all.Line(), row))
		one, _ := r.Lines(h, all.Place())
		if again, err := one.Read(); !bytes.Equal(again, row) {
			t.Errorf("the place of %s has %s, %v", row, again, err)
		}
		one.Close()
	}
	return strings.Join(rows, "|")
}

func TestJSONArrays(t *testing.T) {
	const array = "\ufeff\n[\r\n {\"a\":\n[1,2]},\n{\"b\":\"],\\\"{\\\\\"}]\n"
	const rows = `1:{"a": [1,2]}|2:{"b":"],\"{\\"}`
	for _, c := range []struct{ name, content, want string }{
		{"a.json", array, rows},
		{"a.gz", packed(array), rows},
		{"a.jsonl", `[{"a":1}]` + "\n" + `[{"a":NaN}]`, `1:{"a":1}|3:{"a":null}`},
		{"a.json", `[{"a":1},{"a":2}`, "is cut off or damaged (its JSON array is not closed)"},
		{"a.json", `[{"a":1},{"a":2} {"a":3}]`, "line 2 is not JSON"},
		{"a.json", `{"a":{"0":1,"1":2}}`, `is one JSON object, not rows`},
	} {
		if got := lines(t, saved(t, c.name, c.content)); !strings.HasPrefix(got, c.want) {
			t.Errorf("%q: %s, want %s", c.content, got, c.want)
		}
	}
}

func TestAHeaderOfTwoRowsIsNamed(t *testing.T) {
	for content, want := range map[string]bool{
		"length,mass,kind\nm,kg,\n1,2,a\n":   true,
		"a,,b,\nx,y,x,y\n1,2,3,4\n":          true,
		",a,a\n,x,y\nid,,\n0,1,2\n1,3,4\n":   true,
		"a,b,c\nunknown,unknown,3\n1,2,3\n":  false,
		"a,b\nNA,x\n1,y\n":                   false,
		"ticket,name\nA5,x\n17,y\nPC 17,z\n": false,
	} {
		r, err := Open(saved(t, "a.csv", content), Options{})
		if err != nil {
			t.Fatal(err)
		}
		h, _ := r.Header()
		if got := h.Explain(io.EOF).Error(); strings.Contains(got, "two rows: join line 2") != want {
			t.Errorf("%q: %s", content, got)
		}
	}
}

package csv

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/worker/data"
)

// flowers.csv is what Python's csv module wrote.
func TestReadsATable(t *testing.T) {
	table, err := Open("testdata/flowers.csv", Options{})
	if err != nil {
		t.Fatal(err)
	}
	if want := []string{"sepal length", `petal, "width"`, "species", "grade"}; !slices.Equal(table.Names(), want) {
		t.Errorf("columns are %q, want %q", table.Names(), want)
	}
	x, err := table.Numbers("sepal length", `petal, "width"`)
	if err != nil || x.Each != 2 || !slices.Equal(x.Values, []float32{5.1, 0.2, 7, 1.4, 6.3, 2.5, 4.9, 0.2}) {
		t.Errorf("%v: %v", x, err)
	}
	y, err := table.Classes("species")
	if err != nil || !slices.Equal(y.Values, []float32{0, 1, 2, 0}) || !slices.Equal(y.Names, []string{"setosa", "versicolor", "virginica, the last"}) {
		t.Errorf("%v: %v", y, err)
	}
	g, err := table.Classes("grade")
	if err != nil || !slices.Equal(g.Values, []float32{1, 0, 0, 1}) || !slices.Equal(g.Names, []string{"9", "10"}) {
		t.Errorf("%v: %v", g, err)
	}
	z, err := table.Classes("grade", "11", "10", "9")
	if err != nil || !slices.Equal(z.Values, []float32{1, 2, 2, 1}) {
		t.Errorf("%v: %v", z, err)
	}
}

func write(t testing.TB, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "x.csv")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestWithoutAHeader(t *testing.T) {
	table, err := Open(write(t, "1; 2\n3;4\n"), Options{Comma: ';', Names: []string{"a", "b"}})
	if err != nil {
		t.Fatal(err)
	}
	if x, err := table.Numbers(); err != nil || !slices.Equal(x.Values, []float32{1, 2, 3, 4}) {
		t.Errorf("%v: %v", x, err)
	}
	if x, err := table.Numbers("b"); err != nil || !slices.Equal(x.Values, []float32{2, 4}) {
		t.Errorf("%v: %v", x, err)
	}
}

func TestRefuses(t *testing.T) {
	numbers := func(t *Table) error { _, err := t.Numbers(); return err }
	for _, c := range []struct {
		text, want string
		ask        func(*Table) error
	}{
		{"", "is empty", numbers},
		{"a,b\n", "has no rows", numbers},
		{"a,a\n1,2\n", `two columns are named "a"`, numbers},
		{"a,b\n1,2\n3\n", "line 3 has 1 fields, want 2", numbers},
		{"a,b\n1,2\n3,x\n", `line 3, column "b": "x" is not a number`, numbers},
		{"a,b\n1,2\n3,\n", `line 3, column "b": "" is not a number`, numbers},
		{"a,b\n1,NaN\n", `line 2, column "b": "NaN" is not a number`, numbers},
		{"a,b\n1,1e39\n", `line 2, column "b": "1e39" is out of range for float32`, numbers},
		{"a,b\n\"1\n\",\"x\n\"\n", `line 3, column "b": "x" is not a number`, numbers},
		{"a,b\n1,2\n3,\"4\n", `line 3, character 6: extraneous or missing " in quoted-field`, numbers},
		{"a,b\n1,2\n", `has no column "c", only ["a" "b"]`, func(t *Table) error { _, err := t.Numbers("c"); return err }},
		{"a,b\n1,2\n3,4\n", `line 3, column "b": "4" is not one of the 2 classes`, func(t *Table) error { _, err := t.Classes("b", "1", "2"); return err }},
		{"a,b\n1,x\n2,\n3,y\n", `line 3, column "b": "" is a missing value, not a class`, func(t *Table) error { _, err := t.Classes("b"); return err }},
		{"6,148,72,1\n1,85,66,0\n", "line 1 is a row of numbers (6, 148, 72, 1), not a header", numbers},
		{"a;b\n1,5;2\n2.5;3\n", `column "a": line 2 has a number with a decimal comma, line 3 one with a point`, numbers},
		{"a,city\n1,Gy\xf5r\n", `line 2: "Gy\xf5r" is not UTF-8, and its code page is ambiguous`, numbers},
		{"a,b\n1,2\n3,4\n", `class "1" is listed twice`, func(t *Table) error { _, err := t.Classes("b", "1", "1"); return err }},
	} {
		path := write(t, c.text)
		table, err := Open(path, Options{})
		if err == nil {
			err = c.ask(table)
		}
		if err == nil || !strings.HasPrefix(err.Error(), "data file "+path+": ") || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%q: %v, want %s", c.text, err, c.want)
		}
	}
	if _, err := Open(filepath.Join(t.TempDir(), "none"), Options{}); err == nil || !strings.HasSuffix(err.Error(), "none: no such file or directory") {
		t.Error(err)
	}
}

// TestOrdinaryFiles has a table as people save it: the values are those of flowers.csv.
func TestOrdinaryFiles(t *testing.T) {
	for name, text := range map[string]string{
		"Excel in Germany": "Länge;Art\r\n5,1;schön\r\n7;groß\r\n",
		"Excel, as text":   "\ufeffLänge\tArt\r\n5.1\tschön\r\n7\tgroß\r\n\t\r\n",
		"a code page":      "L\xe4nge,Art\n5.1,sch\xf6n\n7,gro\xdf\n",
		"a Mac":            "La\u0308nge,Art\n5.1,scho\u0308n\n7,groß\n",
		"other names":      "Art ,LÄNGE \nschön,5.1\ngroß,7\n",
	} {
		table, err := Open(write(t, text), Options{})
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if x, err := table.Numbers("Länge"); err != nil || !slices.Equal(x.Values, []float32{5.1, 7}) {
			t.Errorf("%s: %v (%v)", name, x, err)
		}
		if y, err := table.Classes("Art"); err != nil || !slices.Equal(y.Names, []string{"groß", "schön"}) || !slices.Equal(y.Values, []float32{1, 0}) {
			t.Errorf("%s: %v (%v)", name, y, err)
		}
	}
	table, err := Open(write(t, "1,2\n3,4\n"), Options{Header: true})
	if err != nil {
		t.Fatal(err)
	}
	if x, err := table.Numbers("2"); err != nil || !slices.Equal(x.Values, []float32{4}) {
		t.Errorf("%v (%v)", x, err)
	}
}

func TestMissingValues(t *testing.T) {
	table, err := Open(write(t, "age,fare,class\n22,7,a\n,8,\n30,n/a,b\n"), Options{})
	if err != nil {
		t.Fatal(err)
	}
	x, err := table.NumbersOrNaN("age", "fare")
	if err != nil {
		t.Fatal(err)
	}
	row := make([]float32, 2)
	for i, want := range [][]float32{{22, 7}, {-1, 8}, {30, -2}} {
		if err := data.Fill(x, -1, -2).Read(i, row); err != nil || !slices.Equal(row, want) {
			t.Errorf("row %d is %v, want %v (%v)", i, row, want, err)
		}
	}
	if y, err := table.Classes("class", "a", "b", ""); err != nil || !slices.Equal(y.Values, []float32{0, 2, 1}) {
		t.Errorf("%v (%v)", y, err)
	}
}

func FuzzTable(f *testing.F) {
	f.Add("a,b\n1,2\n3,4\n")
	f.Add("a,\"b\n\"\n1,\" 2\"\n")
	f.Add("\ufeffa\n\n1e3")
	f.Fuzz(func(t *testing.T, text string) {
		table, err := Open(write(t, text), Options{})
		if err != nil {
			return
		}
		x, err := table.Numbers()
		if err == nil && (x.Each != len(table.names) || x.Len()*x.Each != len(x.Values) || x.Len() == 0) {
			t.Errorf("%d numbers, %d a row, in %d columns", len(x.Values), x.Each, len(table.names))
		}
		for _, name := range table.names {
			y, err := table.Classes(name)
			if err == nil && x != nil && y.Len() != x.Len() {
				t.Errorf("%d classes in %d rows", y.Len(), x.Len())
			}
		}
	})
}

func TestTextsStayAsTheyAreWritten(t *testing.T) {
	path := filepath.Join(t.TempDir(), "texts.csv")
	if err := os.WriteFile(path, []byte("label,sentence\n1,\"Good, \"\"very\"\"\nindeed\"\n0,n/a\n1,\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	table, err := Open(path, Options{})
	if err != nil {
		t.Fatal(err)
	}
	if got, err := table.Texts("sentence"); !slices.Equal(got, []string{"Good, \"very\"\nindeed", "n/a", ""}) {
		t.Errorf("%q, %v", got, err)
	}
	if _, err := table.Texts("text"); err == nil || !strings.Contains(err.Error(), `no column "text"`) {
		t.Errorf("a column that isn't there: %v", err)
	}
}

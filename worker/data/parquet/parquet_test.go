package parquet

import (
	"bytes"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/gorun-ml/gorun/worker/data"
)

// fixture returns the path of a file that scripts/fixtures/parquetfiles.py wrote or, if name begins with
// "outside/", of a file of github.com/apache/parquet-testing. It reports false for the latter unless
// OUTSIDE_TESTDATA names the folder that holds them.
func fixture(name string) (path string, ok bool) {
	if name, outside := strings.CutPrefix(name, "outside/"); outside {
		dir := os.Getenv("OUTSIDE_TESTDATA")
		return filepath.Join(dir, "parquet", name+".parquet"), dir != ""
	}
	return filepath.Join("testdata", name+".parquet"), true
}

// Files that pyarrow, Impala and Spark wrote are read.
func TestReadsWhatOthersWrote(t *testing.T) {
	id, float, text := []float32{30, 10, -20, 40, 0}, []float32{0.5, -2.25, 0.5, 1e6, 3}, []float32{1, 1, 0, 1, 0}
	for _, c := range []struct {
		file            string
		id, float, text []float32
	}{
		{"plain", id, float, text},
		{"dictionary.snappy", id, float, text},
		{"pages_v2.zstd", id, float, text},
		{"outside/alltypes_plain", []float32{4, 5, 6, 7, 2, 3, 0, 1}, []float32{0, 1.1, 0, 1.1, 0, 1.1, 0, 1.1}, []float32{0, 1, 0, 1, 0, 1, 0, 1}},
		{"outside/alltypes_plain.snappy", []float32{6, 7}, []float32{0, 1.1}, []float32{0, 1}},
	} {
		path, ok := fixture(c.file)
		if !ok {
			continue
		}
		table, err := Open(path)
		if err != nil {
			t.Fatal(err)
		}
		x, err := table.Numbers("id", "float_col")
		if err != nil {
			t.Fatal(err)
		}
		for i, id := range c.id {
			if x.Values[2*i] != id || x.Values[2*i+1] != c.float[i] || x.Len() != len(c.id) {
				t.Errorf("%s: row %d is %v, want %v %v", c.file, i, x.Values[2*i:2*i+2], id, c.float[i])
			}
		}
		y, err := table.Classes("string_col")
		if err != nil || !slices.Equal(y.Values, c.text) || !slices.Equal(y.Names, []string{"0", "1"}) {
			t.Errorf("%s: classes %v of %q: %v", c.file, y.Values, y.Names, err)
		}
	}
}

type flower struct {
	Length  float64  `parquet:"length"`
	Count   uint32   `parquet:"count"`
	Large   uint64   `parquet:"large"`
	Wild    bool     `parquet:"wild"`
	Species string   `parquet:"species,dict"`
	Grade   int8     `parquet:"grade"`
	Height  *float32 `parquet:"height,optional"`
	Leaf    struct {
		Width float32 `parquet:"width"`
	} `parquet:"leaf"`
}

// written is a table of many pages and groups.
func written(t testing.TB, change func([]flower), options ...parquet.WriterOption) string {
	t.Helper()
	height := float32(2)
	rows := make([]flower, 5000)
	for i := range rows {
		rows[i] = flower{Length: float64(i) / 4, Count: math.MaxUint32, Large: math.MaxUint64, Wild: i%2 == 1, Species: []string{"rose", "lily", "oak"}[i%3], Grade: int8(9 + i%2), Height: &height}
		rows[i].Leaf.Width = float32(-i)
	}
	if change != nil {
		change(rows)
	}
	var b bytes.Buffer
	w := parquet.NewGenericWriter[flower](&b, append(options, parquet.PageBufferSize(1000), parquet.MaxRowsPerRowGroup(1500))...)
	if _, err := w.Write(rows); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return put(t, b.Bytes())
}

func put(t testing.TB, file []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "x.parquet")
	if err := os.WriteFile(path, file, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestReadsATable(t *testing.T) {
	for _, codec := range []parquet.WriterOption{parquet.Compression(&parquet.Uncompressed), parquet.Compression(&parquet.Zstd), parquet.Compression(&parquet.Gzip)} {
		table, err := Open(written(t, nil, codec))
		if err != nil {
			t.Fatal(err)
		}
		x, err := table.Numbers("leaf.width", "length", "count", "large", "wild", "height")
		if err != nil || x.Len() != 5000 || x.Each != 6 {
			t.Fatal(err)
		}
		row := make([]float32, 6)
		for i := range 5000 {
			want := []float32{float32(-i), float32(i) / 4, math.MaxUint32, math.MaxUint64, float32(i % 2), 2}
			if err := x.Read(i, row); err != nil || !slices.Equal(row, want) {
				t.Fatalf("row %d is %v, want %v: %v", i, row, want, err)
			}
		}
		y, err := table.Classes("species")
		if err != nil || y.Len() != 5000 || !slices.Equal(y.Names, []string{"lily", "oak", "rose"}) || !slices.Equal(y.Values[4998:], []float32{2, 0}) {
			t.Errorf("%q: %v", y.Names, err)
		}
		z, err := table.Classes("grade", "10", "9")
		if err != nil || !slices.Equal(z.Values[:3], []float32{1, 0, 1}) {
			t.Errorf("grades are %v: %v", z, err)
		}
	}
}

// TestMeanings reads values as pyarrow does, where their type alone doesn't tell what they are.
func TestMeanings(t *testing.T) {
	nan := float32(math.NaN())
	for _, c := range []struct {
		file, column string
		want         []float32
	}{
		{"decimal_int32", "value", []float32{1, 12.5, 99.25}},
		{"decimal_bytes", "value", []float32{-1, -12.5, -99.25}},
		{"float16", "x", []float32{0.5, nan, -1024, nan}},
		{"only_nulls_v2.snappy", "value", []float32{nan, nan}},
		{"nested", "id", []float32{7, 8, 9}},
		{"int96", "time", []float32{1e9, nan, -86400, 32503680000}},
		{"outside/int32_decimal", "value", []float32{1, 2, 3}},
		{"outside/float16_nonzeros_and_nans", "x", []float32{nan, 1, -2, nan, 0, -1, 0, 2}},
		{"outside/datapage_v2_empty_datapage.snappy", "value", []float32{nan}},
		{"outside/repeated_no_annotation", "id", []float32{1, 2, 3, 4, 5, 6}},
		{"outside/int96_from_spark", "a", []float32{1704141296, 1704070800, 253402225200, 1735599600, nan}},
	} {
		path, ok := fixture(c.file)
		if !ok {
			continue
		}
		table, err := Open(path)
		if err != nil {
			t.Error(err)
			continue
		}
		x, err := table.NumbersOrNaN(c.column)
		if err != nil {
			t.Error(err)
			continue
		}
		for i, want := range c.want {
			if got := x.Values[i]; got != want && (got == got || want == want) {
				t.Errorf("%s: row %d is %v, want %v", c.file, i, got, want)
			}
		}
	}
	table, err := Open("testdata/decimal_int32.parquet")
	if err != nil {
		t.Fatal(err)
	}
	if y, err := table.Classes("value"); err != nil || y.Names[0] != "1.00" {
		t.Errorf("%v (%v)", y, err)
	}
}

// TestLists has rows of as many numbers each, as pandas and Spark write embeddings.
func TestLists(t *testing.T) {
	type row struct {
		ID     int64     `parquet:"id"`
		Vector []float32 `parquet:"vector,list"`
		Bare   []int32   `parquet:"bare"`
		When   time.Time `parquet:"when,timestamp(microsecond)"`
	}
	write := func(rows ...row) *Table {
		t.Helper()
		var b bytes.Buffer
		if err := parquet.Write(&b, rows); err != nil {
			t.Fatal(err)
		}
		table, err := Open(put(t, b.Bytes()))
		if err != nil {
			t.Fatal(err)
		}
		return table
	}
	noon := time.Date(2024, 1, 31, 12, 0, 0, 0, time.UTC)
	table := write(row{7, nil, []int32{1}, noon}, row{8, []float32{1, 2, 3}, []int32{2}, noon}, row{9, []float32{4, 5, 6}, []int32{3}, noon})
	if want := []string{"id", "vector", "bare", "when"}; !slices.Equal(table.Names(), want) {
		t.Errorf("columns are %q, want %q", table.Names(), want)
	}
	x, err := table.NumbersOrNaN("bare", "vector", "id")
	if err != nil || x.Each != 5 {
		t.Fatal(err)
	}
	filled := make([]float32, 5)
	for i, want := range [][]float32{{1, 0, 0, 0, 7}, {2, 1, 2, 3, 8}, {3, 4, 5, 6, 9}} {
		if err := data.Fill(x, 0).Read(i, filled); err != nil || !slices.Equal(filled, want) {
			t.Errorf("row %d is %v, want %v (%v)", i, filled, want, err)
		}
	}
	if y, err := table.Classes("when"); err != nil || !slices.Equal(y.Names, []string{"2024-01-31 12:00:00"}) {
		t.Errorf("%v (%v)", y, err)
	}
	_, err = write(row{1, []float32{1, 2}, nil, noon}, row{2, []float32{1}, nil, noon}).Numbers("vector")
	if err == nil || !strings.Contains(err.Error(), `row 1, column "vector" has lists: want one value per row, or lists of equal length, not 2 and 1`) {
		t.Error(err)
	}
}

func TestRefuses(t *testing.T) {
	numbers := func(columns ...string) func(*Table) error {
		return func(t *Table) error { _, err := t.Numbers(columns...); return err }
	}
	classes := func(column string, names ...string) func(*Table) error {
		return func(t *Table) error { _, err := t.Classes(column, names...); return err }
	}
	whole := written(t, func(rows []flower) {
		rows[3000].Height = nil
		rows[4000].Length = math.NaN()
	})
	bytes, err := os.ReadFile(whole)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		path, want string
		ask        func(*Table) error
	}{
		{whole, `row 3000, column "height": is missing`, numbers("height")},
		{whole, `row 4000, column "length": NaN is not a finite float32`, numbers("count", "length")},
		{whole, `row 0, column "species": is not numeric: read the column with Classes`, numbers("species")},
		{whole, `row 0, column "length": cannot be a class`, classes("length")},
		{whole, `row 2, column "species": "oak" is not one of the 2 classes`, classes("species", "lily", "rose")},
		{whole, `has no column "depth", only ["length" "count"`, numbers("depth")},
		{"testdata/empty_list.parquet", "has lists: want one value per row", numbers()},
		{put(t, []byte("Hello, world")), "is not a Parquet file, or is damaged", numbers()},
		{put(t, nil), "is not a Parquet file, or is damaged", numbers()},
		{put(t, bytes[:len(bytes)/2]), "is not a Parquet file, or is damaged", numbers()},
		{filepath.Join(t.TempDir(), "none"), "no such file or directory", numbers()},
	} {
		table, err := Open(c.path)
		if err == nil {
			err = c.ask(table)
		}
		if err == nil || !strings.HasPrefix(err.Error(), "data file "+c.path+": ") || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%v, want %s", err, c.want)
		}
	}
}

// A damaged file is refused, or read as what it says now; it ends in no panic.
func TestDamage(t *testing.T) {
	whole, err := os.ReadFile("testdata/dictionary.snappy.parquet")
	if err != nil {
		t.Fatal(err)
	}
	refused, tried := 0, 0
	for i := 0; i < len(whole); i += 41 {
		for _, bit := range []byte{1, 0x80} {
			tried++
			file := slices.Clone(whole)
			file[i] ^= bit
			table, err := Open(put(t, file))
			if err == nil {
				if _, err = table.Numbers("id", "float_col"); err == nil {
					_, err = table.Classes("string_col")
				}
			}
			if err != nil {
				refused++
				if !strings.HasPrefix(err.Error(), "data file ") {
					t.Errorf("byte %d: %v", i, err)
				}
			}
		}
	}
	if refused < tried/8 {
		t.Errorf("%d of %d damaged files were refused", refused, tried)
	}
}

package parquet

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/parquet-go/parquet-go"
)

// Reads and seeks begin and end within pages and row groups, among nulls.
func TestCursorReadsFromAnyRow(t *testing.T) {
	type row struct {
		Float  float32   `parquet:"float"`
		Gaps   *float32  `parquet:"gaps,optional"`
		Double *float64  `parquet:"double,optional,dict"`
		Whole  int64     `parquet:"whole"`
		Code   int32     `parquet:"code,dict"`
		List   []float32 `parquet:"list,list"`
		Word   *string   `parquet:"word,optional,dict"`
	}
	rows, want := make([]row, 700), make([]string, 700)
	for i := range rows {
		x, gaps, double, word := float32(i), math.NaN(), math.NaN(), ""
		rows[i] = row{Float: x, Whole: int64(-i), Code: int32(i % 7), List: []float32{x, -x}}
		if i%3 != 0 && i/200 != 1 { // some pages have only nulls
			gaps, double, word = float64(i), float64(i%5), strconv.Itoa(i%11)
			rows[i].Gaps, rows[i].Double, rows[i].Word = &x, &double, &word
		}
		want[i] = fmt.Sprint([]float32{x, float32(gaps), float32(double), float32(-i), float32(i % 7), x, -x}, word)
	}
	path := filepath.Join(t.TempDir(), "a.parquet")
	if err := parquet.WriteFile(path, rows, parquet.PageBufferSize(200), parquet.MaxRowsPerRowGroup(300)); err != nil {
		t.Fatal(err)
	}
	c, err := OpenCursor(path)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	const word = 6
	for leaf := range c.Leaves {
		if _, err := c.Select(leaf, leaf == word); err != nil {
			t.Fatal(err)
		}
	}
	for _, from := range []int{0, 457, 1, 299, 300, 130, 699, 700} {
		if err := c.Seek(from); err != nil {
			t.Fatal(err)
		}
		for batch := range slices.Chunk(want[from:], 47) {
			if n, err := c.Read(47); n != len(batch) || err != nil {
				t.Fatalf("from row %d: read %d rows, want %d (error: %v)", from, n, len(batch), err)
			}
			for i := range batch {
				var numbers []float32
				for leaf := range word {
					width := max(c.Leaves[leaf].List, 1)
					numbers = append(numbers, c.Numbers(leaf)[i*width:][:width]...)
				}
				if got := fmt.Sprint(numbers, c.Texts(word)[i]); got != batch[i] {
					t.Fatalf("from row %d: got the row %s, want %s", from, got, batch[i])
				}
			}
		}
	}
}

func FuzzCursor(f *testing.F) {
	seeds, _ := filepath.Glob("testdata/*.parquet")
	if pattern, ok := fixture("outside/*"); ok {
		more, _ := filepath.Glob(pattern)
		seeds = append(seeds, more...)
	}
	for _, path := range seeds {
		content, err := os.ReadFile(path)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(content, false)
		f.Add(content, true)
	}
	f.Fuzz(func(t *testing.T, content []byte, texts bool) {
		path := filepath.Join(t.TempDir(), "a.parquet")
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		c, err := OpenCursor(path)
		if err != nil {
			return
		}
		defer c.Close()
		for i, leaf := range c.Leaves {
			k, err := c.Select(i, texts)
			if err != nil || c.Seek(1) != nil {
				return
			}
			rows, err := c.Read(5)
			if err != nil {
				return
			}
			if texts && len(c.Texts(k)) != rows*max(leaf.List, 1) || !texts && len(c.Numbers(k)) != rows*max(leaf.List, 1) {
				t.Errorf("column %q has not the values of %d rows", leaf.Name, rows)
			}
		}
	})
}

package table

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/learn/learntest"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/data/parquet"
)

func TestFormatsAgreeWhileRanksChange(t *testing.T) {
	var columns, packed bytes.Buffer
	w, err := parquet.NewWriter(&columns, []parquet.Column{{Name: "x", Zero: 0.0}, {Name: "town", Zero: ""}, {Name: "y", Zero: false}})
	if err != nil {
		t.Fatal(err)
	}
	z := gzip.NewWriter(&packed)
	fmt.Fprint(z, "\ufeffx;town;y\r\n")
	var want []string
	for i := range 2500 {
		x, town, y := float64(i)/4, []string{"Köln", "Aue"}[i/1500], i%3 == 0
		if err := w.Write([]any{x, town, y}); err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(z, "%s;%s;%v\r\n", strings.Replace(fmt.Sprint(x), ".", ",", 1), town, y)
		want = append(want, fmt.Sprintf("%v|%v|%s", y, x, town))
	}
	if w.Close() != nil || z.Close() != nil {
		t.Fatal("the files were not written")
	}
	for name, content := range map[string]string{"a.parquet": columns.String(), "a.csv.gz": packed.String()} {
		path, got := saved(t, name, content), make([]string, len(want))
		var mu sync.Mutex
		learntest.Disturbed(t, 3, func(s *worker.Session) error {
			table, err := Open(s, Options{Target: "y", pieceBytes: 8 << 10}, path)
			for most := 4; most < 10 && err == nil; most++ {
				_, err = table.Bins(s, most)
			}
			if err != nil {
				return err
			}
			table.id += "new" // which no host has parts of
			mine := make([]string, len(want))
			err = spelledRows(s, table, mine)
			mu.Lock()
			defer mu.Unlock()
			for i, row := range mine {
				got[i] = max(got[i], row)
			}
			return err
		})
		if !slices.Equal(got, want) {
			t.Errorf("%s has other rows than were written: %q, want %q", name, got[:2], want[:2])
		}
	}
}

func TestParquetStringsStayText(t *testing.T) {
	var file bytes.Buffer
	w, err := parquet.NewWriter(&file, []parquet.Column{{Name: "zip", Zero: ""}, {Name: "y", Zero: ""}})
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range [][]any{{"08597", "0128"}, {"8597", "1.0"}, {"1e3", "True"}, {"12", "NA"}} {
		if err := w.Write(row); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	want := []string{"zip=08597 y=0128", "zip=8597 y=1.0", "zip=1e3 y=True", "zip=12 y=NA"}
	expect(t, 2, want, opening(Options{Target: "y"}, saved(t, "a.parquet", file.String())))
}

func TestDurationsAreSecondsAndSaySo(t *testing.T) {
	const path = "../../worker/data/parquet/testdata/arrow.parquet"
	o := Options{Columns: []string{"size", "wait", "day", "at"}, Categories: []string{"at"}}
	expect(t, 1, []string{"size=1.5 wait=90.5 day=2 at=1970-01-01 01:00:00"}, func(s *worker.Session) (*Table, error) {
		table, err := Open(s, o, path)
		if err == nil && table.Columns()[1].Spelling.Unit != "s" {
			t.Errorf("the column is %+v, want the unit s", table.Columns()[1])
		}
		return table, err
	})
	refused(t, `column "wait" holds durations here, but not in the other files`, opening(Options{Columns: []string{"wait"}}, saved(t, "a.csv", "wait\n90500\n"), path))
}

package loader_test

import (
	"encoding/binary"
	"math"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/loader"
	"github.com/gorun-ml/gorun/serving/repository"
)

// The model of a table is served with its categories. That requests have others is said once.
func TestATableIsServed(t *testing.T) {
	dir, v := filepath.Join(t.TempDir(), "m"), multiplied(3)
	v.Preprocessing = &bundle.Preprocessing{Columns: []string{"carrier"}, Table: &bundle.Table{Categories: map[string][]string{"carrier": {"AA", "UA"}}}}
	if _, err := bundle.Write(dir, v); err != nil {
		t.Fatal(err)
	}
	models, said := new(repository.Repository), ""
	defer models.Close()
	l := &loader.Loader{Models: models, Open: engine.Open, Workers: 1, Rows: 8, Waiting: 8, Say: func(line string) { said += line + "\n" }}
	if err := l.Add(dir); err != nil {
		t.Fatal(err)
	}
	for _, carrier := range []string{"UA", "ZZ", "YY"} {
		_, out, err := models.Run(t.Context(), "m", "", []serving.Tensor{{Name: "carrier", Type: serving.BYTES, Shape: []int{1}, Data: serving.AppendString(nil, carrier)}})
		if err != nil {
			t.Fatal(err)
		}
		if got := math.Float32frombits(binary.LittleEndian.Uint32(out[0].Data)); carrier == "UA" && got != 3 || carrier != "UA" && got == got {
			t.Errorf("%s: %v", carrier, got)
		}
	}
	if strings.Count(said, "warning: ") != 1 || !strings.Contains(said, `warning: m, version 1: a request's row 1, column "carrier": training never saw "ZZ"`) {
		t.Errorf("it said %q", said)
	}
}

func TestChangedColumnsAreReported(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "m")
	for i, column := range []string{"a", "a", "b"} {
		v := multiplied(byte(i + 1))
		v.Preprocessing = &bundle.Preprocessing{Columns: []string{column}, Table: &bundle.Table{}}
		if _, err := bundle.Write(dir, v); err != nil {
			t.Fatal(err)
		}
	}
	models, said := new(repository.Repository), ""
	defer models.Close()
	l := &loader.Loader{Models: models, Open: engine.Open, Workers: 1, Rows: 8, Waiting: 8, Say: func(line string) { said += line + "\n" }}
	if err := l.Add(dir); err != nil {
		t.Fatal(err)
	}
	const want = `column 1 of version 3 is "b", where the earlier version 1 has "a"`
	if got := models.List()[2].About().Changed; got != want || strings.Count(said, "warning: ") != 1 || !strings.Contains(said, want) {
		t.Errorf("version 3 has %q, and the log %q; want %s once in each", got, said, want)
	}
}

package flight

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

// Flight records are complete, readable only by their owner, and limited in number. A job's oldest records are
// removed.
func TestFlightRecords(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "job")
	record := control.Flight{
		Head: control.FlightHead{Job: "7f3a", Rank: 2, Why: "rank 1 is lost"},
		Operations: []control.FlightOperation{
			{Operation: "all-reduce", Name: "bucket w", Type: "float32", Bytes: 12, Lane: 1, Step: 7, Generation: 137, Begun: 1, Ended: new(1.5)},
			{Operation: "barrier", Seq: 9, Step: 7, Generation: 137, Begun: 2},
		},
		Spans: []control.FlightSpan{{Step: 6, Begun: 0.5, Ended: 1}},
	}
	if err := Write(dir, control.Flight{}); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(dir); err == nil {
		t.Error("a record without operations was written")
	}
	for g := range maxFlights + 10 {
		record.Head.Generation = uint64(g)
		if err := Write(dir, record); err != nil {
			t.Fatal(err)
		}
		old := time.Unix(int64(g), 0) // files with equal timestamps would have no defined order
		if err := os.Chtimes(filepath.Join(dir, fmt.Sprintf("rank-2-generation-%d.jsonl", g)), old, old); err != nil {
			t.Fatal(err)
		}
	}
	entries, err := os.ReadDir(dir)
	if err != nil || len(entries) != 2*maxFlights {
		t.Errorf("%d files are kept, %v: want two for each of %d records", len(entries), err, maxFlights)
	}
	newest := filepath.Join(dir, fmt.Sprintf("rank-2-generation-%d.jsonl", maxFlights+9))
	info, err := os.Stat(newest)
	if err != nil {
		t.Fatal(err)
	}
	if info.Mode() != 0o600 {
		t.Errorf("mode %v, want 0600", info.Mode())
	}
	f, err := os.Open(newest)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var lines []string
	for s := bufio.NewScanner(f); s.Scan(); {
		lines = append(lines, s.Text())
	}
	want := `{"operation":"barrier","bytes":0,"lane":0,"seq":9,"step":7,"generation":137,"begun":2,"ended":null}`
	if len(lines) != 3 || lines[2] != want {
		t.Errorf("record %q, want 3 lines, the last %q", lines, want)
	}
	var line control.FlightOperation
	if err := json.Unmarshal([]byte(lines[1]), &line); err != nil || line.Begun != 1 || line.Ended == nil || *line.Ended != 1.5 {
		t.Errorf("%s: %+v, %v: want begun after 1 s, ended after 1.5 s", lines[1], line, err)
	}
}

func TestFlightRecordThatCantBeWritten(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := Write(filepath.Join(file, "job"), control.Flight{Operations: make([]control.FlightOperation, 1)}); err == nil {
		t.Error("a record was written below a file")
	}
}

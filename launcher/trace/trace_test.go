package trace

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
)

const epoch = 1_800_000_000.0

// flown returns a rank's flight record for a range of steps, taken 100 s after the epoch. Each step takes a second
// and ends with an all-reduce in which rank 0 waits. Each rank's process has a different start time, and its host's
// clock is ahead by the given seconds.
func flown(rank int, host string, ahead float64, from, to int) control.Flight {
	began := float64(rank) / 4
	f := control.Flight{Head: control.FlightHead{
		Job: "7f3a", Rank: rank, Size: 4, Generation: 1, Member: fmt.Sprint("m", rank), Host: host, T: epoch + 100 + ahead, Age: 100 - began,
	}}
	for step := from; step <= to; step++ {
		at, arrives := float64(step)-began, 0.999
		if rank == 0 {
			arrives = 0.5
		}
		f.Spans = append(f.Spans,
			control.FlightSpan{Part: "compute", Begun: at, Ended: at + arrives},
			control.FlightSpan{Part: "wait", Begun: at + arrives, Ended: at + 1},
			control.FlightSpan{Step: step, Begun: at, Ended: at + 1})
		f.Operations = append(f.Operations, control.FlightOperation{
			Operation: "all-reduce", Name: `<w">`, Bytes: 8, Seq: uint32(step), Step: step, Generation: 1, Begun: at + arrives, Ended: new(at + 1),
		})
	}
	return f
}

func draw(t *testing.T, j Job) (map[string][]event, Summary) {
	t.Helper()
	var text bytes.Buffer
	summary, err := Write(&text, j)
	var file struct{ TraceEvents []event }
	if err == nil {
		err = json.Unmarshal(text.Bytes(), &file)
	}
	if err != nil {
		t.Fatal(err)
	}
	named := map[string][]event{}
	for _, e := range file.TraceEvents {
		named[e.Name] = append(named[e.Name], e)
	}
	return named, summary
}

// together checks that all ranks finish their last step, step 20, at the same time.
func together(t *testing.T, drawn []event, ranks int) {
	t.Helper()
	var ends []int64
	for _, e := range drawn {
		if e.Args["step"] == 20.0 {
			ends = append(ends, e.At+e.length())
		}
	}
	if len(ends) != ranks || slices.Max(ends)-slices.Min(ends) > 1 {
		t.Errorf("ranks end step 20 at %v µs, want %d at once", ends, ranks)
	}
}

func TestClocksAreAligned(t *testing.T) {
	t.Run("by common operations", func(t *testing.T) {
		named, summary := draw(t, Job{Flights: []control.Flight{
			flown(3, "c", -0.75, 10, 20), flown(0, "a", 0, 10, 20), flown(1, "b", 3600, 12, 20), flown(2, "b", 3600, 11, 20),
		}})
		together(t, named["step 20"], 4)
		if want := (Summary{[]int{0, 1, 2, 3}, 10, 20, 11}); fmt.Sprint(summary) != fmt.Sprint(want) {
			t.Errorf("summary %v, want %v", summary, want)
		}
	})
	t.Run("by way of a third host", func(t *testing.T) {
		named, _ := draw(t, Job{Flights: []control.Flight{flown(0, "a", 0, 1, 5), flown(1, "b", 7, 15, 20), flown(2, "c", -9, 1, 20)}})
		together(t, named["step 20"], 2)
	})
	t.Run("of an older release", func(t *testing.T) {
		flights := []control.Flight{flown(0, "a", 0, 10, 20), flown(1, "a", 0, 10, 20)}
		for i := range flights {
			flights[i].Head.T, flights[i].Head.Age, flights[i].Spans = epoch+21+float64(2*i), 0, nil
		}
		named, _ := draw(t, Job{Flights: flights})
		together(t, named[`all-reduce <w">`], 2)
	})
	t.Run("with the job's", func(t *testing.T) {
		named, _ := draw(t, Job{
			Flights: []control.Flight{flown(0, "a", -500, 10, 20)}, Asked: epoch + 100, Answered: epoch + 100.01,
			Events: []control.Event{{T: epoch + 15, Event: control.EventSaved}},
		})
		if saved := named["saved"]; len(saved) != 1 || saved[0].At != named["step 15"][0].At {
			t.Errorf("saved: %+v, want it as step 15 begins", saved)
		}
	})
}

// Events long before the flight records are clipped, so that the records do not shrink to a sliver of the timeline.
func TestStoryIsClipped(t *testing.T) {
	named, _ := draw(t, Job{Flights: []control.Flight{flown(0, "a", 0, 10, 20)}, Events: []control.Event{
		{T: epoch - 3600, Event: control.EventGeneration, Generation: 1},
		{T: epoch - 60, Event: control.EventRankLost},
		{T: epoch - 59, Event: control.EventGeneration, Generation: 2},
		{T: epoch + 14, Event: control.EventGeneration, Generation: 3},
	}})
	two, three := named["generation 2"], named["generation 3"]
	if len(named["generation 1"])+len(named["rank-lost"]) > 0 || len(two) != 1 || len(three) != 1 {
		t.Fatalf("drawn: %v", named)
	}
	if two[0].At != 0 || two[0].length() != 4e6 || three[0].At != 4e6 || three[0].length() != 7e6 {
		t.Errorf("generations %+v and %+v, want 4 s and 7 s", two, three)
	}
}

func TestRecordsOfOneProcessAreJoined(t *testing.T) {
	first, second := flown(0, "a", 0, 1, 10), flown(0, "a", 0, 5, 20)
	first.Operations[8].Ended, first.Operations[9].Ended = nil, nil
	second.Head.Generation, second.Operations = 2, second.Operations[6:]
	for i := range second.Operations {
		second.Operations[i].Generation = 2
	}
	named, _ := draw(t, Job{Flights: []control.Flight{second, first}})
	if len(named["step 10"]) != 1 || len(named["compute"]) != 20 || len(named["process_name"]) != 2 {
		t.Errorf("%d of step 10, %d of compute, %d processes: want 1, 20, and 2 with the job", len(named["step 10"]), len(named["compute"]), len(named["process_name"]))
	}
	if open := named[`all-reduce <w"> (unfinished)`]; len(open) != 2 || open[0].length() != 1e6 || open[1].length() != 1e6 {
		t.Errorf("unfinished: %+v, want one until the next on its lane, and one until the next generation", open)
	}
}

func TestShortOperationsDontNest(t *testing.T) {
	f := flown(0, "a", 0, 1, 3)
	for i := range f.Operations {
		f.Operations[i].Begun, f.Operations[i].Ended = 1, new(1.0)
	}
	named, _ := draw(t, Job{Flights: []control.Flight{f}})
	for i, e := range named[`all-reduce <w">`] {
		if e.At != int64(i) || e.length() != 1 {
			t.Errorf("operation %d at %d µs for %d", i, e.At, e.length())
		}
	}
}

const (
	head      = `{"job":"7f3a","t":1800000000,"rank":1,"size":2,"generation":1,"member":"m1","host":"a","pid":7,"steps":3,"why":"lost"}` + "\n"
	operation = `{"operation":"all-reduce","bytes":8,"lane":0,"seq":9,"step":4,"generation":1,"begun":2,"ended":null}` + "\n"
)

func TestRead(t *testing.T) {
	for text, want := range map[string]string{
		head + operation:      "",
		"":                    "EOF",
		operation:             "does not identify a rank",
		head + operation[:30]: "unexpected EOF",
	} {
		dir := t.TempDir()
		for name, text := range map[string]string{"rank-1-generation-1.jsonl": text, "rank-1-stacks.txt": "goroutine 1"} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		flights, err := Read(dir)
		if want == "" && (err != nil || len(flights) != 1 || len(flights[0].Operations) != 1) || want != "" && !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: %+v, %v: want %q", text, flights, err, want)
		}
	}
}

func FuzzRecord(f *testing.F) {
	f.Add(head+operation, head+strings.Replace(operation, "null", "1e300", 1))
	f.Fuzz(func(t *testing.T, a, b string) {
		var j Job
		for _, text := range []string{a, b} {
			var f control.Flight
			var err error
			if f.Operations, err = readLines[control.FlightOperation](strings.NewReader(text), &f.Head); err == nil {
				j.Flights = append(j.Flights, f)
			}
		}
		if _, err := Write(io.Discard, j); err != nil {
			t.Error(err)
		}
	})
}

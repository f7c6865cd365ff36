package journal

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

// leading returns the MetricsFile of a leader that takes over an existing file. began is the job's start in Unix
// seconds.
func leading(t *testing.T, path string, began int64) *MetricsFile {
	m := new(MetricsFile)
	m.Take(path, false)
	m.Begin(time.Unix(began, 0))
	t.Cleanup(m.HandOver)
	return m
}

func put(t *testing.T, m *MetricsFile, steps ...Metrics) {
	t.Helper()
	if err := errors.Join(m.Write(steps), m.Flush()); err != nil {
		t.Error(err)
	}
}

func stepsIn(t *testing.T, path string) (all []Metrics) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for line := range bytes.Lines(text) {
		var m Metrics
		if err := json.Unmarshal(line, &m); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		all = append(all, m)
	}
	return all
}

// One coordinator has not noticed that it lost leadership, and the two clocks differ.
func TestTwoKeepersWriteEachStepOnce(t *testing.T) {
	path := filepath.Join(t.TempDir(), "m.jsonl")
	const steps = 200
	var both sync.WaitGroup
	for _, at := range []float64{100, 101} {
		m := leading(t, path, 100)
		both.Go(func() {
			for step := 1; step <= steps; step++ {
				put(t, m, Metrics{T: at, Generation: 1, Step: step})
			}
		})
	}
	both.Wait()
	put(t, leading(t, path, 100), Metrics{T: 99, Generation: 1, Step: steps + 1})
	got := stepsIn(t, path)
	if len(got) != steps+1 {
		t.Errorf("%d lines, want %d", len(got), steps+1)
	}
	for i, m := range got {
		if before := got[max(i-1, 0)].T; m.Step != i+1 || m.T < before {
			t.Fatalf("line %d has step %d at %g, after one at %g", i+1, m.Step, m.T, before)
		}
	}
}

func TestAResumedJobCountsGenerationsAnew(t *testing.T) {
	path := filepath.Join(t.TempDir(), "m.jsonl")
	put(t, leading(t, path, 100), Metrics{T: 101, Generation: 5, Step: 40})
	put(t, leading(t, path, 200), Metrics{T: 201, Generation: 1, Step: 41})
	if got, want := ids(stepsIn(t, path)), []StepID{{5, 40}, {1, 41}}; !slices.Equal(got, want) {
		t.Errorf("the file has %v, want %v", got, want)
	}
}

func TestReceiptsAreForWhatIsWritten(t *testing.T) {
	m := new(MetricsFile)
	put(t, m, Metrics{Generation: 2, Step: 7})
	if got := m.Receipt(); got != (control.Receipt{Keep: true}) {
		t.Errorf("for a step that is only held: %+v", got)
	}
	m.Take(filepath.Join(t.TempDir(), "m.jsonl"), true)
	defer m.HandOver()
	put(t, m)
	if got := m.Receipt(); got != (control.Receipt{Keep: true, Generation: 2, Step: 7}) {
		t.Errorf("for a step that is written: %+v", got)
	}
}

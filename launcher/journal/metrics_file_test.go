package journal

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// Writing metrics does not block, even to a pipe that has no reader yet.
func TestNobodyWaitsForMetrics(t *testing.T) {
	path := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	var m MetricsFile
	m.Take(path, true)
	for step := 1; step <= 1000; step++ { // more than a pipe's buffer holds
		if err := m.Write([]Metrics{{Generation: 1, Step: step}}); err != nil {
			t.Fatal(err)
		}
	}
	reader, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	got := make(chan []byte)
	go func() {
		text, _ := io.ReadAll(reader)
		got <- text
	}()
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	if n := bytes.Count(<-got, []byte("\n")); n != 1000 {
		t.Errorf("%d lines, want 1000", n)
	}
	if err := reader.Close(); err != nil {
		t.Error(err)
	}
}

// If the reader cannot keep up, excess steps are dropped and the error is reported once.
func TestTooManyStepsForAReader(t *testing.T) {
	read, write, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	w := newMetricsWriter()
	go w.run(func() (metricsTail, error) { return metricsTail{f: write}, nil })
	m := &MetricsFile{writer: w}
	errs := 0
	for step := 1; step <= 3*maxUnwritten/100; step++ {
		if err := m.Write(slices.Repeat([]Metrics{{Generation: 1, Step: step}}, 100)); err != nil {
			errs++
			if !errors.Is(err, errUnwritten) {
				t.Error(err)
			}
		}
	}
	if errs != 1 {
		t.Errorf("said %d times that steps are missing, want once", errs)
	}
	go func() { _, _ = io.Copy(io.Discard, read) }() // until the write end is closed
	if err := m.Close(); err != nil {
		t.Error(err)
	}
}

func TestMetricsThatCantBeWritten(t *testing.T) {
	var m MetricsFile
	m.Take(filepath.Join(t.TempDir(), "no", "such", "m.jsonl"), true)
	var err error
	for step := 1; step <= maxUnwritten && err == nil; step++ {
		if err = m.Write([]Metrics{{Step: step}}); err == nil {
			err = m.Flush()
		}
	}
	if err == nil || !strings.Contains(err.Error(), "no such file") {
		t.Errorf("%v, want what is missing", err)
	}
}

// Close counts the steps that are missing within a generation or between generations. Repeated steps do not count.
func TestMissingSteps(t *testing.T) {
	var m MetricsFile
	m.Take(filepath.Join(t.TempDir(), "m.jsonl"), true)
	for _, id := range []StepID{{1, 40}, {1, 41}, {1, 44}, {2, 44}, {2, 45}, {3, 47}} {
		if err := m.Write([]Metrics{{Generation: id.generation, Step: id.step}}); err != nil {
			t.Fatal(err)
		}
	}
	if err := m.Close(); err == nil || err.Error() != "3 steps are missing: their reports did not arrive in time" {
		t.Error(err)
	}
}

func TestResumedMetricsBeginOnANewLine(t *testing.T) {
	for _, before := range []string{`{"step":1}` + "\n" + `{"ste`, `{"step":1}` + "\n" + `{"step":2}` + "\n"} {
		path := filepath.Join(t.TempDir(), "metrics.jsonl")
		if err := os.WriteFile(path, []byte(before), 0o600); err != nil {
			t.Fatal(err)
		}
		m, err := OpenMetrics(path, true)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(m.Write([]Metrics{{Step: 3}}), m.Close()); err != nil {
			t.Fatal(err)
		}
		text, err := os.ReadFile(path)
		if lines := strings.Split(string(text), "\n"); err != nil || len(lines) != 4 || !json.Valid([]byte(lines[2])) {
			t.Errorf("the file has %q, %v; want the new step on its third line", text, err)
		}
	}
}

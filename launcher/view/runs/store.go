// Package runs (implementation detail) maintains the run history: it records runs in the state directory, lists them
// and compares them.
package runs

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/view"
)

const (
	// format is the version of the run file format. A file has one line with the Summary and one line with the
	// curves by name.
	format = 1
	// MostKept is the maximum number of runs that a host keeps. The oldest are deleted.
	MostKept = 1000
	// lossName is the name of the training loss metric. Every run has a curve with this name.
	lossName = "loss"
)

// The states of a run.
const (
	Running    = "running"
	Finished   = "finished"
	Failed     = "failed"
	Stopped    = "stopped"
	Unfinished = "unfinished" // the end of the run was never recorded
)

// A Summary describes a recorded run: its settings, outcome and final metrics, but not its metric curves.
type Summary struct {
	Format int `json:"format"`
	view.Run
	State     string  `json:"state"`
	Status    *int    `json:"status"`     // exit status; null if the end was not recorded
	FirstStep int     `json:"first_step"` // first step recorded in this file
	Steps     int     `json:"steps"`
	Seconds   float64 `json:"seconds"`
	// SamplesPerSecond is the training throughput, without start-up and recoveries; 0 if unknown.
	SamplesPerSecond float64 `json:"samples_per_second,omitempty"`
	// Values holds the mean loss of the last epoch, and the program's metrics as recorded in the verdict.
	Values map[string]float64 `json:"values"`
}

// Kept is the complete record of a run in the run history: its summary and the curve of each metric.
type Kept struct {
	Summary
	Curves map[string]Curve `json:"curves"`
}

func folder(state string) string { return filepath.Join(state, "runs") }

func fileOf(state, job string) string {
	return filepath.Join(folder(state), filepath.Base(job)+".jsonl")
}

// Names returns the IDs of the jobs in this host's run history, in unspecified order.
func Names(state string) (jobs []string) {
	if state == "" {
		return nil
	}
	entries, _ := os.ReadDir(folder(state)) // a missing directory means no runs
	for _, e := range entries {
		if filepath.Ext(e.Name()) == ".jsonl" {
			jobs = append(jobs, journal.PastName(e.Name()))
		}
	}
	return jobs
}

// write atomically replaces the run's file.
func (k Kept) write(state string) error {
	var text bytes.Buffer
	lines := json.NewEncoder(&text)
	if err := errors.Join(lines.Encode(k.Summary), lines.Encode(k.Curves)); err != nil {
		return err
	}
	return journal.Replace(fileOf(state, k.Job), text.Bytes())
}

// forgetOldest deletes the oldest runs that exceed the given limit.
func forgetOldest(state string, most int) {
	if len(Names(state)) <= most {
		return
	}
	files := journal.PastFiles(folder(state))
	for _, old := range files[:max(0, len(files)-most)] {
		_ = os.Remove(old) // on failure, the next job tries again
	}
}

// File returns the contents of a job's file in the run history under the state directory. Use [Parse] to decode it.
func File(state, job string) ([]byte, error) { return os.ReadFile(fileOf(state, job)) }

// Parse decodes the contents of a run history file, as returned by [File].
func Parse(file []byte) (k Kept, err error) {
	lines := json.NewDecoder(bytes.NewReader(file))
	if k.Summary, err = parseSummary(lines); err != nil {
		return k, err
	}
	return k, lines.Decode(&k.Curves)
}

func parseSummary(lines *json.Decoder) (s Summary, err error) {
	if err = lines.Decode(&s); err == nil && s.Format != format {
		err = fmt.Errorf("the run file has format %d, but this version of gorun reads format %d", s.Format, format)
	}
	return s, err
}

// List returns the runs recorded on this host, newest first. It skips unreadable files.
func List(state string) (all []Summary) {
	for _, job := range Names(state) {
		f, err := os.Open(fileOf(state, job))
		if err != nil {
			continue
		}
		if s, err := parseSummary(json.NewDecoder(bufio.NewReader(f))); err == nil {
			all = append(all, s)
		}
		_ = f.Close() // opened read-only
	}
	return Merge(all)
}

// Merge sorts runs, newest first. If several hosts recorded the same job, it keeps the most complete record.
func Merge(all []Summary) []Summary {
	slices.SortFunc(all, func(a, b Summary) int {
		return cmp.Or(b.Started.Compare(a.Started), cmp.Compare(a.Job, b.Job), Fuller(b, a))
	})
	return slices.CompactFunc(all, func(a, b Summary) bool { return a.Job == b.Job && a.Started.Equal(b.Started) })
}

// Fuller compares two hosts' records of the same job, and returns a positive number if a is more complete than b. A
// record that includes the job's end is more complete than one that does not. Otherwise the record with more steps
// is.
func Fuller(a, b Summary) int {
	if (a.Status == nil) != (b.Status == nil) {
		if a.Status == nil {
			return -1
		}
		return 1
	}
	return cmp.Compare(a.Steps-a.FirstStep, b.Steps-b.FirstStep)
}

// Index encodes the summaries of this host's newest runs as JSON lines, in at most room bytes, for another host to
// decode with [ParseIndex].
func Index(state string, room int) (index []byte) {
	for _, s := range List(state) {
		line, err := json.Marshal(s)
		if err != nil || len(index)+len(line) >= room {
			break
		}
		index = append(append(index, line...), '\n')
	}
	return index
}

// ParseIndex decodes the output of Index, stopping at the first error.
func ParseIndex(index io.Reader) (all []Summary) {
	for lines := json.NewDecoder(index); ; {
		s, err := parseSummary(lines)
		if err != nil {
			return all
		}
		all = append(all, s)
	}
}

func duration(seconds float64) time.Duration { return time.Duration(seconds * float64(time.Second)) }

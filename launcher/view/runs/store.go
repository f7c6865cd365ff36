// Package runs keeps runs in the state folder, lists them and says how they differ.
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
	// format is the version of a run's file: a line with its Summary, and a line with its curves by name.
	format = 1
	// MostKept is how many runs a host keeps. The oldest go.
	MostKept = 1000
	// lossName is the curve that every run has.
	lossName = "loss"
)

// The states of a run.
const (
	Running    = "running"
	Finished   = "finished"
	Failed     = "failed"
	Stopped    = "stopped"
	Unfinished = "unfinished" // nobody has written down its end
)

// Summary is all of a run but its curves.
type Summary struct {
	Format int `json:"format"`
	view.Run
	State     string  `json:"state"`
	Status    *int    `json:"status"`     // null without an end
	FirstStep int     `json:"first_step"` // that this file knows
	Steps     int     `json:"steps"`
	Seconds   float64 `json:"seconds"`
	// SamplesPerSecond is the training throughput, without start-up and recoveries; 0 if unknown.
	SamplesPerSecond float64 `json:"samples_per_second,omitempty"`
	// Values has the mean loss of the last epoch, and the program's own numbers as the verdict has them.
	Values map[string]float64 `json:"values"`
}

// Kept is a whole run.
type Kept struct {
	Summary
	Curves map[string]Curve `json:"curves"`
}

func folder(state string) string { return filepath.Join(state, "runs") }

func fileOf(state, job string) string {
	return filepath.Join(folder(state), filepath.Base(job)+".jsonl")
}

// Names are the jobs whose runs this host keeps, in no order.
func Names(state string) (jobs []string) {
	if state == "" {
		return nil
	}
	entries, _ := os.ReadDir(folder(state)) // without the folder there are none
	for _, e := range entries {
		if filepath.Ext(e.Name()) == ".jsonl" {
			jobs = append(jobs, journal.PastName(e.Name()))
		}
	}
	return jobs
}

// write replaces the run's file at once.
func (k Kept) write(state string) error {
	var text bytes.Buffer
	lines := json.NewEncoder(&text)
	if err := errors.Join(lines.Encode(k.Summary), lines.Encode(k.Curves)); err != nil {
		return err
	}
	return journal.Replace(fileOf(state, k.Job), text.Bytes())
}

// forgetOldest leaves so many runs.
func forgetOldest(state string, most int) {
	if len(Names(state)) <= most {
		return
	}
	files := journal.PastFiles(folder(state))
	for _, old := range files[:max(0, len(files)-most)] {
		_ = os.Remove(old) // else the next job does
	}
}

// File is a run as this host stores it, for Parse.
func File(state, job string) ([]byte, error) { return os.ReadFile(fileOf(state, job)) }

// Parse reads a run's file.
func Parse(file []byte) (k Kept, err error) {
	lines := json.NewDecoder(bytes.NewReader(file))
	if k.Summary, err = parseSummary(lines); err != nil {
		return k, err
	}
	return k, lines.Decode(&k.Curves)
}

func parseSummary(lines *json.Decoder) (s Summary, err error) {
	if err = lines.Decode(&s); err == nil && s.Format != format {
		err = fmt.Errorf("it has format %d, and this gorun reads %d", s.Format, format)
	}
	return s, err
}

// List is the runs of this host, the newest first. It leaves out files that it can't read.
func List(state string) (all []Summary) {
	for _, job := range Names(state) {
		f, err := os.Open(fileOf(state, job))
		if err != nil {
			continue
		}
		if s, err := parseSummary(json.NewDecoder(bufio.NewReader(f))); err == nil {
			all = append(all, s)
		}
		_ = f.Close() // only read from
	}
	return Merge(all)
}

// Merge orders runs, the newest first. Of several hosts' accounts of a job it leaves the fullest.
func Merge(all []Summary) []Summary {
	slices.SortFunc(all, func(a, b Summary) int {
		return cmp.Or(b.Started.Compare(a.Started), cmp.Compare(a.Job, b.Job), Fuller(b, a))
	})
	return slices.CompactFunc(all, func(a, b Summary) bool { return a.Job == b.Job && a.Started.Equal(b.Started) })
}

// Fuller compares two accounts of a job: one with the end is fuller, then one with more steps.
func Fuller(a, b Summary) int {
	if (a.Status == nil) != (b.Status == nil) {
		if a.Status == nil {
			return -1
		}
		return 1
	}
	return cmp.Compare(a.Steps-a.FirstStep, b.Steps-b.FirstStep)
}

// Index is the newest runs of this host in so many bytes at most, for another host's ParseIndex.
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

// ParseIndex reads as much of an Index as it can.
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

package journal

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/words"
)

// Of how many jobs that have ended the stories are kept, and of each how many events: its
// first and the newest.
const (
	pastJobs   = 100
	pastEvents = 1024
)

// StateFolder is where stories of jobs that have ended are kept; "" for a user without a
// home.
func StateFolder(lookup func(string) (string, bool)) string {
	if dir, ok := lookup("XDG_STATE_HOME"); ok && filepath.IsAbs(dir) {
		return filepath.Join(dir, "gorun")
	}
	home, _ := lookup("HOME")
	if info, err := os.Stat(home); err != nil || !info.IsDir() || !filepath.IsAbs(home) {
		return ""
	}
	return filepath.Join(home, ".local", "state", "gorun")
}

// KeepPast leaves a job's events for gorun explain, and forgets the oldest of others.
func KeepPast(dir string, events []control.Event) error {
	if dir == "" || len(events) == 0 {
		return nil
	}
	events = Shorten(events, pastEvents)
	var text bytes.Buffer
	lines := json.NewEncoder(&text)
	lines.SetEscapeHTML(false)
	for _, e := range events {
		if err := lines.Encode(e); err != nil {
			return err
		}
	}
	if err := Replace(filepath.Join(dir, events[0].Job+".jsonl"), text.Bytes()); err != nil {
		return err
	}
	files := PastFiles(dir)
	for _, old := range files[:max(0, len(files)-pastJobs)] {
		_ = os.Remove(old) // else the next job does
	}
	return nil
}

// Replace writes a file that only this user reads, whole or not at all, and makes its folder.
func Replace(path string, data []byte) error {
	dir := filepath.Dir(path)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	f, err := os.CreateTemp(dir, ".new-*") // 0600
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	err = errors.Join(err, f.Close())
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return nil
}

// Shorten leaves out events after the first, where there are more than so many.
func Shorten(events []control.Event, most int) []control.Event {
	if n := len(events); n > most {
		return append(events[:1:1], events[n-most+1:]...)
	}
	return events
}

// HasPast says whether a job's events are kept already, or there is nothing to keep.
func HasPast(dir string, events []control.Event) bool {
	if len(events) == 0 {
		return true
	}
	_, err := os.Stat(filepath.Join(dir, events[0].Job+".jsonl"))
	return err == nil
}

// PastFiles is the files of jobs that have ended, the oldest first.
func PastFiles(dir string) []string {
	names, _ := filepath.Glob(filepath.Join(dir, "*.jsonl")) // no pattern of ours is bad
	age := map[string]int64{}
	for _, name := range names {
		if info, err := os.Stat(name); err == nil {
			age[name] = info.ModTime().UnixNano()
		}
	}
	slices.SortStableFunc(names, func(a, b string) int {
		switch {
		case age[a] < age[b]:
			return -1
		case age[a] > age[b]:
			return 1
		}
		return 0
	})
	return names
}

// PastName is the job that a file of pastFiles is about.
func PastName(file string) string { return strings.TrimSuffix(filepath.Base(file), ".jsonl") }

// PastJob is the file of the one job that has ended and has the name, or one that begins
// with it.
func PastJob(dir, name string) (string, error) {
	var like []string
	for _, file := range PastFiles(dir) {
		job := PastName(file)
		if job == name {
			return file, nil
		}
		if strings.HasPrefix(job, name) {
			like = append(like, file)
		}
	}
	switch len(like) {
	case 0:
		return "", words.Refuse("job %s: it isn't running, and not one of the last %d that have ended on this host (gorun ps lists those that run)", name, pastJobs)
	case 1:
		return like[0], nil
	}
	return "", words.Refuse("job %s: %d that have ended have a name like that: write more of it", name, len(like))
}

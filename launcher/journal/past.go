package journal

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/sys/atomicfile"
	"github.com/gorun-ml/gorun/launcher/words"
)

// The events of the last pastJobs finished jobs are stored. Each job keeps at most pastEvents: its first event and
// its newest.
const (
	pastJobs   = 100
	pastEvents = 1024
)

// StateFolder returns the directory that stores the events of finished jobs, or "" if the user has no home
// directory.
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

// KeepPast stores a job's events for gorun explain, and removes those of the oldest jobs.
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
		_ = os.Remove(old) // the next job retries
	}
	return nil
}

// Replace atomically writes a file that only this user can read, and creates its directory if needed.
func Replace(path string, data []byte) error {
	dir := filepath.Dir(path)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return atomicfile.WriteBytes(path, atomicfile.Options{Perm: 0o600}, data)
}

// Shorten returns events cut down to the given maximum length. It keeps the first event and the newest ones.
func Shorten(events []control.Event, most int) []control.Event {
	if n := len(events); n > most {
		return append(events[:1:1], events[n-most+1:]...)
	}
	return events
}

// HasPast reports whether a job's events are already stored. It also returns true if events is empty.
func HasPast(dir string, events []control.Event) bool {
	if len(events) == 0 {
		return true
	}
	_, err := os.Stat(filepath.Join(dir, events[0].Job+".jsonl"))
	return err == nil
}

// PastFiles returns the event files of finished jobs, oldest first.
func PastFiles(dir string) []string {
	names, _ := filepath.Glob(filepath.Join(dir, "*.jsonl")) // the pattern is valid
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

// PastName returns the job name for a path from PastFiles.
func PastName(file string) string { return strings.TrimSuffix(filepath.Base(file), ".jsonl") }

// PastJob returns the event file of the finished job whose name is name or uniquely starts with it.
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
		return "", words.Refuse("job %s: it isn't running, and is not among the last %d finished jobs on this host "+
			"(gorun ps lists running jobs)", name, pastJobs)
	case 1:
		return like[0], nil
	}
	return "", words.Refuse("job %s: matches %d finished jobs: give more of the name", name, len(like))
}

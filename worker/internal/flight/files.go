package flight

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/sys/atomicfile"
)

// maxFlights is the number of flight records (logs of a rank's last collectives) kept per job and host. Older ones
// are removed.
const maxFlights = 128

// Write atomically writes flight record f to dir, and removes the oldest records if there are too many.
func Write(dir string, f control.Flight) error {
	if len(f.Operations) == 0 {
		return nil
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	name := filepath.Join(dir, fmt.Sprintf("rank-%d-generation-%d", f.Head.Rank, f.Head.Generation))
	if err := writeLines(name+control.FlightFile, &f.Head, f.Operations); err != nil {
		return err
	}
	defer trimFlights(dir)
	if len(f.Spans) == 0 {
		return nil
	}
	return writeLines(name+control.SpansFile, nil, f.Spans)
}

// writeLines atomically writes a JSON Lines file. head may be nil.
func writeLines[T any](path string, head *control.FlightHead, all []T) error {
	var text bytes.Buffer
	lines := json.NewEncoder(&text)
	lines.SetEscapeHTML(false)
	if head != nil {
		if err := lines.Encode(head); err != nil {
			return err
		}
	}
	for _, line := range all {
		if err := lines.Encode(line); err != nil {
			return err
		}
	}
	// The rank may be about to exit or to recover, and neither should wait for the disk.
	return atomicfile.WriteBytes(path, atomicfile.Options{Perm: 0o600, Durability: atomicfile.SyncNone}, text.Bytes())
}

// maxStackBytes limits the size of a stack dump.
const maxStackBytes = 8 << 20

// WriteStacks writes the stacks of all goroutines to a rank's file in dir. It does nothing if dir is empty.
func WriteStacks(dir string, rank int) error {
	if dir == "" {
		return nil
	}
	text := make([]byte, 64<<10)
	n := runtime.Stack(text, true)
	for n == len(text) && n < maxStackBytes {
		text = make([]byte, 2*n)
		n = runtime.Stack(text, true)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, fmt.Sprintf("rank-%d-stacks.txt", rank)), text[:n], 0o600)
}

// trimFlights removes the oldest flight records in dir beyond maxFlights. It ignores errors, because other ranks
// trim the same directory, possibly concurrently.
func trimFlights(dir string) {
	entries, err := os.ReadDir(dir)
	if err != nil || len(entries) <= maxFlights {
		return
	}
	type file struct {
		name string
		at   time.Time
	}
	var files []file
	for _, e := range entries {
		if info, err := e.Info(); err == nil && strings.HasPrefix(e.Name(), "rank-") && strings.HasSuffix(e.Name(), control.FlightFile) {
			files = append(files, file{e.Name(), info.ModTime()})
		}
	}
	slices.SortFunc(files, func(a, b file) int { return a.at.Compare(b.at) })
	for _, old := range files[:max(0, len(files)-maxFlights)] {
		_ = os.Remove(filepath.Join(dir, strings.TrimSuffix(old.name, control.FlightFile)+control.SpansFile))
		_ = os.Remove(filepath.Join(dir, old.name))
	}
}

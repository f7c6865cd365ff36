package journal

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"syscall"
	"time"
)

const (
	// lockWithin is the timeout for the file lock. Its holder may have been stopped in the middle of a write.
	lockWithin = 2 * time.Second
	lockEvery  = 5 * time.Millisecond
)

// A metricsTail appends steps to a metrics file. Two coordinator replicas may briefly write concurrently, because
// the old leader may learn late that it has been replaced. Each writer therefore locks the file, and appends only
// the steps that are newer than the file's last line.
type metricsTail struct {
	f       *os.File
	shared  bool    // other coordinator replicas may write too
	size    int64   // file size after this writer's last write
	last    StepID  // the job's newest step in the file
	at      float64 // that step's time
	missing int     // number of steps skipped between those that this writer wrote
}

// append writes the steps that the file lacks. began is the job's start time in Unix seconds, or 0 if unknown.
func (t *metricsTail) append(steps []Metrics, began float64) (err error) {
	var lines []byte
	if t.shared {
		defer lock(t.f)()
		if lines, err = t.catchUp(began); err != nil {
			return err
		}
	}
	for _, m := range steps {
		id := StepID{m.Generation, m.Step}
		if t.shared && id.Compare(t.last) <= 0 {
			continue
		}
		if t.last != (StepID{}) {
			t.missing += max(id.step-t.last.step-1, 0)
		}
		if began > 0 {
			m.T = max(m.T, t.at, began) // clock offsets are estimates, but the order of steps is certain
		}
		t.last, t.at = id, m.T
		line, err := m.line()
		if err != nil {
			return err
		}
		lines = append(lines, line...)
	}
	n, err := t.f.Write(lines)
	t.size += int64(n)
	return err
}

// catchUp updates the newest written step from the file's last complete line, if another coordinator replica has
// written to the file. If the file ends in a partial line, it returns a newline to write first.
func (t *metricsTail) catchUp(began float64) (end []byte, err error) {
	info, err := t.f.Stat()
	if err != nil || !info.Mode().IsRegular() || info.Size() == t.size {
		return nil, err
	}
	t.size = info.Size()
	f, err := os.Open(t.f.Name())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil // it was moved
	}
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()          // read-only
	data := make([]byte, min(t.size, 64<<10)) // enough for two lines of maximum length
	n, err := f.ReadAt(data, t.size-int64(len(data)))
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	for line := range bytes.Lines(data[:n]) {
		var m Metrics
		switch {
		case !bytes.HasSuffix(line, []byte("\n")):
			end = []byte("\n")
		case json.Unmarshal(line, &m) == nil && m.T >= began: // older lines belong to the job that this one resumes
			t.last, t.at = StepID{m.Generation, m.Step}, m.T
		}
	}
	return end, nil
}

// lock locks the metrics file against other coordinator replicas until unlock is called. It proceeds without the
// lock after lockWithin, or if the file system doesn't support locks.
func lock(f *os.File) (unlock func()) {
	fd := int(f.Fd())
	again := time.NewTicker(lockEvery) // flock has no timeout
	defer again.Stop()
	for waited := time.Duration(0); waited < lockWithin; waited += lockEvery {
		if !errors.Is(syscall.Flock(fd, syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK) {
			break
		}
		<-again.C
	}
	return func() { _ = syscall.Flock(fd, syscall.LOCK_UN) } // closing the file also unlocks it
}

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
	// lockWithin bounds the wait for another keeper, which may have been stopped while it wrote.
	lockWithin = 2 * time.Second
	lockEvery  = 5 * time.Millisecond
)

// metricsTail is the end of a metrics file. A keeper may learn late that another leads, so two may write
// for a moment. Each therefore locks the file and appends only what follows its last line.
type metricsTail struct {
	f       *os.File
	shared  bool    // with other keepers
	size    int64   // after this one's last write
	last    StepID  // the job's newest step in the file
	at      float64 // and its time
	missing int     // steps between those that this one wrote
}

// append writes the steps that the file lacks, of a job that began at some Unix seconds; 0 if unknown.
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
			m.T = max(m.T, t.at, began) // the offsets of clocks are estimates, the order of steps is certain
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

// catchUp reads the last whole line, if others have written. It returns the end that a torn line lacks.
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
	defer func() { _ = f.Close() }()          // only read from
	data := make([]byte, min(t.size, 64<<10)) // two lines with all the values that they may have
	n, err := f.ReadAt(data, t.size-int64(len(data)))
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	for line := range bytes.Lines(data[:n]) {
		var m Metrics
		switch {
		case !bytes.HasSuffix(line, []byte("\n")):
			end = []byte("\n")
		case json.Unmarshal(line, &m) == nil && m.T >= began: // else it is of the job that this one resumes
			t.last, t.at = StepID{m.Generation, m.Step}, m.T
		}
	}
	return end, nil
}

// lock keeps other keepers from writing until unlock, where the file system has locks.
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
	return func() { _ = syscall.Flock(fd, syscall.LOCK_UN) } // else it ends with the file
}

package journal

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/disk"
	"github.com/gorun-ml/gorun/launcher/words"
)

const (
	// maxHeld bounds the steps that can pass before a keeper takes another's place.
	maxHeld = 4096
	// maxUnwritten bounds the steps that wait for a slow disk, or reader.
	maxUnwritten = 1 << 16
	// flushWithin bounds the wait for them at the end.
	flushWithin = 5 * time.Second
)

var errUnwritten = errors.New("is not written as fast as steps are done")

// MetricsFile is where --metrics goes, a line a step. A goroutine writes it, so that nobody
// waits for a slow disk. One of several keepers writes; the others hold the newest steps, for
// when it is their turn.
type MetricsFile struct {
	mu     sync.Mutex
	writer *metricsWriter // nil for who holds
	over   chan struct{}  // closed when the newest writer has ended
	told   bool           // that steps are missing
	held   []Metrics
	began  float64 // the job, in Unix seconds
}

// OpenMetrics empties the file, or goes on with it.
func OpenMetrics(path string, goOn bool) (*MetricsFile, error) {
	f, err := openLines(path, goOn)
	if err != nil {
		return nil, err
	}
	disk.EndLine(f)
	w := newMetricsWriter()
	go w.run(func() (metricsTail, error) { return metricsTail{f: f}, nil })
	return &MetricsFile{writer: w}, nil
}

func openLines(path string, goOn bool) (*os.File, error) {
	flags := os.O_CREATE | os.O_WRONLY | os.O_APPEND
	if !goOn {
		flags |= os.O_TRUNC
	}
	return os.OpenFile(path, flags, 0o644)
}

// Take begins to write where another has ended, or anew.
func (m *MetricsFile) Take(path string, anew bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	w, before := newMetricsWriter(), m.over
	_ = w.add(m.held, m.began) // that few have room
	m.writer, m.over, m.told, m.held = w, w.ended, false, nil
	go w.run(func() (metricsTail, error) {
		if before != nil {
			<-before // it may just be writing what was held
		}
		f, err := openLines(path, !anew)
		return metricsTail{f: f, shared: true}, err
	})
}

// Begin says when the job began: older lines in the file are another job's.
func (m *MetricsFile) Begin(at time.Time) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.began = unixSeconds(at)
}

// Receipt tells ranks which reports to keep, because their steps are not in the file yet.
func (m *MetricsFile) Receipt() control.Receipt {
	if m == nil {
		return control.Receipt{}
	}
	m.mu.Lock()
	w := m.writer
	m.mu.Unlock()
	if w == nil {
		return control.Receipt{Keep: true}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return control.Receipt{Keep: w.err == nil, Generation: w.written.generation, Step: w.written.step}
}

// Yield leaves the writing to another, with what is not written yet.
func (m *MetricsFile) Yield() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.writer != nil {
		m.hold(m.writer.stop())
		m.writer = nil
	}
}

// HandOver is Yield for who asks another to go on: it returns once nothing more is written.
func (m *MetricsFile) HandOver() {
	if m == nil {
		return
	}
	m.Yield()
	m.mu.Lock()
	over := m.over
	m.mu.Unlock()
	if over == nil {
		return
	}
	late := time.NewTimer(flushWithin)
	defer late.Stop()
	select {
	case <-over:
	case <-late.C:
	}
}

// hold keeps the newest steps.
func (m *MetricsFile) hold(steps []Metrics) {
	m.held = append(m.held, steps...)
	m.held = slices.Delete(m.held, 0, max(len(m.held)-maxHeld, 0))
}

// Write has steps written. It says once why they are missing: training doesn't end for it.
func (m *MetricsFile) Write(steps []Metrics) error {
	if m == nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.writer == nil {
		m.hold(steps)
		return nil
	}
	err := m.writer.add(steps, m.began)
	if err == nil || m.told {
		return nil
	}
	m.told = true
	return err
}

// Flush returns when all steps so far are written, or when it has waited long enough.
func (m *MetricsFile) Flush() error {
	if m == nil {
		return nil
	}
	m.mu.Lock()
	w, told := m.writer, m.told
	m.mu.Unlock()
	if w == nil {
		return nil
	}
	err := w.flush(flushWithin)
	if told {
		return nil
	}
	return err
}

// Close writes what is left. A nil MetricsFile has nothing.
func (m *MetricsFile) Close() error {
	err := m.Flush()
	if m != nil {
		m.Yield()
	}
	return err
}

// metricsWriter writes steps in the order in which they are added.
type metricsWriter struct {
	mu      sync.Mutex
	changed *sync.Cond
	steps   []Metrics // that are not written, those that just are being included
	missing int       // steps between those that were added
	written StepID    // the newest in the file
	began   float64
	err     error
	stopped bool
	ended   chan struct{} // closed when run returns
}

func newMetricsWriter() *metricsWriter {
	w := &metricsWriter{ended: make(chan struct{})}
	w.changed = sync.NewCond(&w.mu)
	return w
}

func (w *metricsWriter) add(steps []Metrics, began float64) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.err != nil:
		return w.err
	case len(w.steps)+len(steps) > maxUnwritten:
		return errUnwritten
	}
	w.steps, w.began = append(w.steps, steps...), began
	w.changed.Broadcast()
	return nil
}

// run opens the file, and writes until stop.
func (w *metricsWriter) run(open func() (metricsTail, error)) {
	defer close(w.ended)
	tail, err := open()
	for {
		w.mu.Lock()
		w.err = err
		if err != nil {
			w.steps = nil
		}
		for len(w.steps) == 0 && !w.stopped {
			w.changed.Broadcast() // to who waits for all to be written
			w.changed.Wait()
		}
		steps, began, stopped := w.steps, w.began, w.stopped
		w.mu.Unlock()
		if stopped {
			if tail.f != nil {
				_ = tail.f.Close() // all of it was written, or is another's to write
			}
			return
		}
		err = tail.append(steps, began)
		w.mu.Lock()
		w.missing, w.written, w.err = tail.missing, tail.last, err
		w.steps = slices.Delete(w.steps, 0, min(len(steps), len(w.steps)))
		w.mu.Unlock()
	}
}

// flush returns when nothing is left to write, or after a time.
func (w *metricsWriter) flush(within time.Duration) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	late := false
	timer := time.AfterFunc(within, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		late = true
		w.changed.Broadcast()
	})
	defer timer.Stop()
	for len(w.steps) > 0 && w.err == nil && !late {
		w.changed.Wait()
	}
	if len(w.steps) > 0 && w.err == nil {
		return fmt.Errorf("the last %s were not written within %v", words.Plural(len(w.steps), "step"), within)
	}
	if w.err == nil && w.missing > 0 {
		return fmt.Errorf("%s are missing: they could not be told in time", words.Plural(w.missing, "step"))
	}
	return w.err
}

// stop has run return, and returns what may not be written.
func (w *metricsWriter) stop() []Metrics {
	w.mu.Lock()
	defer w.mu.Unlock()
	steps := w.steps
	w.steps, w.stopped = nil, true
	w.changed.Broadcast()
	return steps
}

package journal

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/sys/disk"
	"github.com/gorun-ml/gorun/launcher/words"
)

const (
	// maxHeld limits the steps that a follower coordinator replica buffers, so that it can write them if it becomes
	// the leader.
	maxHeld = 4096
	// maxUnwritten limits the steps queued for a slow disk or pipe reader.
	maxUnwritten = 1 << 16
	// flushWithin is the timeout for writing the queued steps at the end.
	flushWithin = 5 * time.Second
)

var errUnwritten = errors.New("writing can't keep up with the steps")

// A MetricsFile writes the --metrics file, one line per step. It writes in the background, so a slow disk blocks no
// caller. In a detached job only the leading coordinator replica writes. The other replicas buffer the newest steps
// in case they take over.
type MetricsFile struct {
	mu     sync.Mutex
	writer *metricsWriter // nil while steps are only buffered
	over   chan struct{}  // closed when the newest writer has exited
	warned bool           // missing steps have been reported
	held   []Metrics
	began  float64 // the job's start time, in Unix seconds
}

// OpenMetrics opens a metrics file. It appends to the file if resume is set, and otherwise truncates it.
func OpenMetrics(path string, resume bool) (*MetricsFile, error) {
	f, err := openLines(path, resume)
	if err != nil {
		return nil, err
	}
	disk.EndLine(f)
	w := newMetricsWriter()
	go w.run(func() (metricsTail, error) { return metricsTail{f: f}, nil })
	return &MetricsFile{writer: w}, nil
}

func openLines(path string, resume bool) (*os.File, error) {
	flags := os.O_CREATE | os.O_WRONLY | os.O_APPEND
	if !resume {
		flags |= os.O_TRUNC
	}
	return os.OpenFile(path, flags, 0o644)
}

// Take makes this coordinator replica the writer of the metrics file at path. It continues after the previous
// writer's last line, or truncates the file if truncate is set.
func (m *MetricsFile) Take(path string, truncate bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	w, before := newMetricsWriter(), m.over
	_ = w.add(m.held, m.began) // maxHeld steps always fit
	m.writer, m.over, m.warned, m.held = w, w.ended, false, nil
	go w.run(func() (metricsTail, error) {
		if before != nil {
			<-before // it may still be writing the buffered steps
		}
		f, err := openLines(path, !truncate)
		return metricsTail{f: f, shared: true}, err
	})
}

// Begin sets the job's start time. Older lines in the file belong to another job.
func (m *MetricsFile) Begin(at time.Time) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.began = unixSeconds(at)
}

// Receipt returns an acknowledgment that tells the ranks the newest step that has been written to the metrics file.
// Ranks must keep their reports of later steps, in case another coordinator replica has to write them.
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

// Yield stops writing the metrics file, so that another coordinator replica can take over. Unwritten steps are
// buffered.
func (m *MetricsFile) Yield() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.writer != nil {
		m.hold(m.writer.stop())
		m.writer = nil
	}
}

// HandOver stops writing the metrics file, as Yield does, and then waits up to flushWithin for the writer goroutine
// to exit.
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

// hold buffers steps while this coordinator replica is not the one that writes the metrics file. It keeps only the
// newest maxHeld steps.
func (m *MetricsFile) hold(steps []Metrics) {
	m.held = append(m.held, steps...)
	m.held = slices.Delete(m.held, 0, max(len(m.held)-maxHeld, 0))
}

// Write queues steps for writing. It returns a write error only once, because training continues regardless.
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
	if err == nil || m.warned {
		return nil
	}
	m.warned = true
	return err
}

// Flush waits until all queued steps are written, with a timeout.
func (m *MetricsFile) Flush() error {
	if m == nil {
		return nil
	}
	m.mu.Lock()
	w, told := m.writer, m.warned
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

// Close writes the remaining steps and stops the writer. On a nil MetricsFile it does nothing.
func (m *MetricsFile) Close() error {
	err := m.Flush()
	if m != nil {
		m.Yield()
	}
	return err
}

// metricsWriter is the queue and goroutine that append steps to the metrics file in the background, in the order in
// which they are added.
type metricsWriter struct {
	mu      sync.Mutex
	changed *sync.Cond
	steps   []Metrics // unwritten steps, including those being written
	missing int       // number of steps skipped between the added ones
	written StepID    // the newest step in the file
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

// run opens the file and writes steps until stop is called.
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
			w.changed.Broadcast() // wake flush
			w.changed.Wait()
		}
		steps, began, stopped := w.steps, w.began, w.stopped
		w.mu.Unlock()
		if stopped {
			if tail.f != nil {
				_ = tail.f.Close() // remaining steps are left to the next writer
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

// flush waits until all steps are written or the timeout expires.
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
		return fmt.Errorf("%s are missing: their reports did not arrive in time", words.Plural(w.missing, "step"))
	}
	return w.err
}

// stop makes run return, and returns the steps that may not have been written.
func (w *metricsWriter) stop() []Metrics {
	w.mu.Lock()
	defer w.mu.Unlock()
	steps := w.steps
	w.steps, w.stopped = nil, true
	w.changed.Broadcast()
	return steps
}

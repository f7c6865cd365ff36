// Package tensorboard (implementation detail) writes a run as TensorBoard event files to a directory or an object
// store.
package tensorboard

import (
	"context"
	"errors"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/storage/location"
	"github.com/gorun-ml/gorun/internal/storage/store"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/view"
	"github.com/gorun-ml/gorun/launcher/view/scalars"
)

const (
	// Holds is how long records are buffered for an object store, to limit the number of files per run.
	Holds = 30 * time.Second
	// maxBuffered is the maximum number of buffered bytes.
	maxBuffered = 8 << 20
)

// writer is the [view.View] that encodes a job's steps and events as TensorBoard event files.
type writer struct {
	to         storage
	holds      time.Duration
	held       []byte // records not yet written
	written    time.Time
	needsRetry bool // the last write failed

	curves scalars.Curves
	events eventLog
	step   int // latest step received; 0 for none
	points []scalars.Point
	values message
}

// Check returns an error if dir is neither a directory nor a bucket URL, or is a bucket without credentials.
func Check(dir string, lookup func(string) (string, bool)) error {
	if !store.IsAddress(dir) {
		return location.CheckStore(dir)
	}
	_, err := store.Open(dir, lookup)
	return err
}

// Open returns the TensorBoard view of a run, which writes to its own subdirectory of dir. lookup provides the
// environment variables for object stores. Nothing is written before the first batch.
func Open(dir string, lookup func(string) (string, bool), run view.Run) (view.View, error) {
	name := run.Started.UTC().Format("20060102-150405-") + run.Job // the same on all coordinator replicas
	w := &writer{to: &directory{path: filepath.Join(dir, name)}}
	if store.IsAddress(dir) {
		b, err := store.Open(strings.TrimRight(dir, "/")+"/"+name, lookup)
		if err != nil {
			return nil, err
		}
		w.to, w.holds = &bucket{Bucket: b}, Holds
	}
	// A new leader writes the settings again, because the previous leader may not have written anything.
	w.held = appendEvent(nil, float64(run.Started.UnixMicro())/1e6, 0, summary, message{}.withSettings(run))
	return w, nil
}

// Show encodes a batch of steps and events, and writes the buffered records when they are due. If that write fails,
// Show still returns nil, because an error would cause the batch to be redelivered and encoded twice. The next call
// retries the write first, and returns any error.
func (w *writer) Show(ctx context.Context, b view.Batch) error {
	if w.needsRetry {
		if err := w.flush(ctx); err != nil {
			return err
		}
	}
	for i := range b.Steps {
		w.addStep(&b.Steps[i])
	}
	for _, e := range b.Events {
		w.events.add(e)
		w.held = w.events.appendTo(w.held)
	}
	if v := b.End; v != nil {
		w.addPoints(w.curves.End(nil, v))
		w.held = appendEvent(w.held, v.Started+v.Seconds, 0, summary, message{}.withOutcome(v))
	}
	// Flush events immediately, because other coordinator replicas discard them once delivered. Checkpoint events
	// are exempt: they may be too frequent for one file each.
	news := slices.ContainsFunc(b.Events, func(e control.Event) bool { return e.Event != control.EventSaved })
	if news || len(w.held) >= maxBuffered || time.Since(w.written) >= w.holds {
		w.needsRetry = w.flush(ctx) != nil
	}
	return nil
}

func (w *writer) addStep(m *journal.Metrics) {
	// Another coordinator replica may already have written the first step.
	if w.step == 0 || m.Step <= w.step {
		w.held = appendEvent(w.held, m.T, m.Step, sessionLog, sessionStart())
		w.events.rewind(m.Step)
		w.held = w.events.appendTo(w.held)
	}
	w.step = m.Step
	w.points = w.curves.Step(w.points[:0], m)
	w.addPoints(w.points)
	if m.Histograms != nil {
		w.values = w.values[:0]
		for _, h := range *m.Histograms {
			w.values = w.values.withHistogram("gorun.parameters/"+h.Name, h)
		}
		w.held = appendEvent(w.held, m.T, m.Step, summary, w.values)
	}
}

// addPoints buffers the points as scalar summaries, with one record per step. It skips values outside the float32
// range.
func (w *writer) addPoints(points []scalars.Point) {
	w.values = w.values[:0]
	for i, p := range points {
		if math.Abs(p.Value) <= math.MaxFloat32 {
			w.values = w.values.withScalar(p.Name, float32(p.Value))
		}
		if i+1 == len(points) || points[i+1].Step != p.Step {
			w.held, w.values = appendEvent(w.held, p.T, p.Step, summary, w.values), w.values[:0]
		}
	}
}

func (w *writer) flush(ctx context.Context) error {
	if len(w.held) == 0 {
		return nil
	}
	if err := w.to.write(ctx, w.held); err != nil {
		return err
	}
	w.held, w.written, w.needsRetry = w.held[:0], time.Now(), false
	return nil
}

// Close writes the buffered records.
func (w *writer) Close(ctx context.Context) error { return errors.Join(w.flush(ctx), w.to.close()) }

// Package tensorboard writes a run as TensorBoard's event files, into a folder or an object store.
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
	"github.com/gorun-ml/gorun/internal/location"
	"github.com/gorun-ml/gorun/internal/store"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/view"
	"github.com/gorun-ml/gorun/launcher/view/scalars"
)

const (
	// Holds is how long records wait for an object store, so that a run has few files there.
	Holds = 30 * time.Second
	// mostHeld is how many bytes of them wait at most.
	mostHeld = 8 << 20
)

// writer is the view.
type writer struct {
	to      storage
	holds   time.Duration
	held    []byte // records that are not written
	written time.Time
	owed    bool // the last write has failed

	curves scalars.Curves
	story  story
	step   int // the last one shown; 0 for none
	points []scalars.Point
	values message
}

// Check refuses what Open would: an address that is neither a folder nor a bucket, or a bucket without credentials.
func Check(dir string, lookup func(string) (string, bool)) error {
	if !store.IsAddress(dir) {
		return location.CheckStore(dir)
	}
	_, err := store.Open(dir, lookup)
	return err
}

// Open returns the view of a run, which gets a folder of its own below dir. lookup gives the variables of
// an object store. Nothing is written before the first batch.
func Open(dir string, lookup func(string) (string, bool), run view.Run) (view.View, error) {
	name := run.Started.UTC().Format("20060102-150405-") + run.Job // the same on all keepers
	w := &writer{to: &folder{path: filepath.Join(dir, name)}}
	if store.IsAddress(dir) {
		b, err := store.Open(strings.TrimRight(dir, "/")+"/"+name, lookup)
		if err != nil {
			return nil, err
		}
		w.to, w.holds = &bucket{Bucket: b}, Holds
	}
	// A keeper that takes over writes them too, because the one before may have written nothing.
	w.held = appendEvent(nil, float64(run.Started.UnixMicro())/1e6, 0, summary, message{}.withSettings(run))
	return w, nil
}

// Show never fails once it has taken a batch, because that would come again. The next call tells of the failure.
func (w *writer) Show(ctx context.Context, b view.Batch) error {
	if w.owed {
		if err := w.flush(ctx); err != nil {
			return err
		}
	}
	for i := range b.Steps {
		w.addStep(&b.Steps[i])
	}
	for _, e := range b.Events {
		w.story.add(e)
		w.held = w.story.appendTo(w.held)
	}
	if v := b.End; v != nil {
		w.addPoints(w.curves.End(nil, v))
		w.held = appendEvent(w.held, v.Started+v.Seconds, 0, summary, message{}.withOutcome(v))
	}
	// No other keeper has an event once it is shown. Checkpoints may be too many for a file each.
	news := slices.ContainsFunc(b.Events, func(e control.Event) bool { return e.Event != control.EventSaved })
	if news || len(w.held) >= mostHeld || time.Since(w.written) >= w.holds {
		w.owed = w.flush(ctx) != nil
	}
	return nil
}

func (w *writer) addStep(m *journal.Metrics) {
	// The first step may be one that another keeper has written already.
	if w.step == 0 || m.Step <= w.step {
		w.held = appendEvent(w.held, m.T, m.Step, sessionLog, sessionStart())
		w.story.rewind(m.Step)
		w.held = w.story.appendTo(w.held)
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

// addPoints makes one record of the points of each step. It leaves out those beyond float32.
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
	w.held, w.written, w.owed = w.held[:0], time.Now(), false
	return nil
}

// Close writes the records that wait.
func (w *writer) Close(ctx context.Context) error { return errors.Join(w.flush(ctx), w.to.close()) }

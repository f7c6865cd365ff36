package runs

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/plot"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/view"
)

const (
	maxCurves  = 24               // the loss plus the first metrics that a program reports
	writeEvery = 10 * time.Second // while a job runs
)

// recorder is the view that writes a run to the run history.
type recorder struct {
	state   string
	run     Kept
	epoch   int
	losses  Point // mean loss of the current epoch
	rate    journal.Throughput
	changed bool
	written time.Time
}

// Keep returns a view that records a job's settings and metrics in the run history, under gorun's state directory.
// A job that completes no step is not recorded.
func Keep(state string, run view.Run) view.View {
	return &recorder{state: state, run: Kept{
		Summary: Summary{Format: format, Run: run, State: Unfinished, Values: map[string]float64{}},
		Curves:  map[string]Curve{lossName: nil},
	}}
}

// Show adds a batch of steps to the run's record, and periodically writes the record to disk. It never fails,
// because the next write includes anything that could not be written.
func (r *recorder) Show(_ context.Context, b view.Batch) error {
	for _, m := range b.Steps {
		r.step(m)
	}
	if b.End != nil && r.run.Steps > 0 {
		r.end(*b.End)
	} else if r.changed && time.Since(r.written) >= writeEvery {
		_ = r.write() // Close reports a persistent failure
	}
	return nil
}

// step records a step. A repeated step discards the earlier record of that step and of all later steps.
func (r *recorder) step(m journal.Metrics) {
	k := &r.run
	if m.Step <= k.Steps {
		for name, c := range k.Curves {
			k.Curves[name] = c.before(m.Step)
		}
	}
	if k.FirstStep == 0 || m.Step < k.FirstStep {
		k.FirstStep = m.Step
	}
	if m.Epoch != r.epoch {
		r.epoch, r.losses = m.Epoch, Point{}
	}
	k.Steps, k.Seconds, r.changed = m.Step, max(k.Seconds, m.T-float64(k.Started.UnixMicro())/1e6), true
	r.rate.Add(m)
	k.SamplesPerSecond = r.rate.SamplesPerSecond()
	if m.Loss != nil && r.note(lossName, *m.Loss) {
		r.losses = r.losses.with(Point{Value: *m.Loss, Count: 1})
		k.Values[lossName] = r.losses.Value
	}
	r.values(m.Values, func(name string, value float64) {
		if r.note(name, value) {
			k.Values[name] = value
		}
	})
}

// values calls take(name, value) for each metric that the program reported, except the loss. If the run has no room
// for all of them (see maxCurves), it visits them in name order, so that all coordinator replicas keep the same
// metrics.
func (r *recorder) values(all *control.Values, take func(name string, value float64)) {
	if all == nil {
		return
	}
	names := maps.Keys(*all)
	if len(r.run.Curves) < maxCurves && len(r.run.Curves)+len(*all) > maxCurves {
		names = slices.Values(slices.Sorted(names))
	}
	for name := range names {
		if name != lossName {
			take(name, (*all)[name])
		}
	}
}

// note appends a value to the named metric's curve, at the latest step, and reports whether it did. It skips a
// value that is too large to plot, and a new metric if the run already has maxCurves curves.
func (r *recorder) note(name string, value float64) bool {
	k := &r.run
	c, known := k.Curves[name]
	if !known && len(k.Curves) >= maxCurves || math.Abs(value) > plot.Largest {
		return false
	}
	k.Curves[name] = c.add(Point{Step: k.Steps, Seconds: k.Seconds, Value: value, Count: 1})
	return true
}

func (r *recorder) end(v job.Verdict) {
	k := &r.run
	k.State, k.Status, k.Seconds, r.changed = Failed, &v.Status, max(k.Seconds, v.Seconds), true
	k.SamplesPerSecond = cmp.Or(v.SamplesPerSecond, k.SamplesPerSecond)
	switch {
	case v.Stopped(), v.MaxStepsReached:
		k.State = Stopped
	case v.OK:
		k.State = Finished
	}
	r.values(v.Values, func(name string, value float64) {
		if _, known := k.Values[name]; known || len(k.Values) < maxCurves {
			k.Values[name] = value
		}
	})
}

func (r *recorder) write() error {
	if r.written.IsZero() {
		defer forgetOldest(r.state, MostKept)
	}
	r.written = time.Now()
	err := r.whole().write(r.state)
	r.changed = err != nil
	return err
}

// whole returns the run's record for writing. After a failover, it includes the earlier steps that the previous
// leader recorded in the state directory, if any.
func (r *recorder) whole() Kept {
	k := r.run
	if !k.Inherited {
		return k
	}
	file, _ := File(r.state, k.Job) // if the file is missing, Parse fails
	before, err := Parse(file)
	if err != nil || !before.Started.Equal(k.Started) || before.FirstStep >= k.FirstStep {
		return k
	}
	k.Curves = maps.Clone(k.Curves)
	for name, c := range before.Curves {
		k.Curves[name] = slices.Concat(c.before(k.FirstStep), k.Curves[name]).thinned(2 * maxPoints)
	}
	k.FirstStep = before.FirstStep
	return k
}

// Close writes any unsaved changes of the run to the run history. It reports no error if the whole state directory
// is unwritable, because the launcher already does.
func (r *recorder) Close(context.Context) error {
	if !r.changed {
		return nil
	}
	if err := r.write(); err != nil && unix.Access(r.state, unix.W_OK|unix.X_OK) == nil {
		return fmt.Errorf("cannot record this job: %w", err)
	}
	return nil
}

package worker

import (
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

// stepTimings breaks down the wall time of a step on this rank. A step lasts from the end of one Train call to the
// end of the next. Every moment is counted in exactly one category:
//
//	other | input | compute | wait, comm | other | optimizer | save | other
//	      Train                    ↑ control vector                  Train returns
//
// The time from the end of this rank's backward pass to the last all-reduce is divided in two. wait is the time
// during which the slowest rank was still in its backward pass, and comm is the rest. Communication that overlapped
// with the backward pass counts as neither.
type stepTimings struct {
	input, compute, wait, comm, optimizer, save, other time.Duration

	opened time.Time // start of the step
	at     time.Time // time up to here is accounted for
	synced time.Time // when all ranks last synchronized; zero before the first step
	line   *timeline // receives every recorded interval
}

// open starts timing the first step of a generation.
func (b *stepTimings) open(line *timeline) {
	b.at, b.line = time.Now(), line
	b.opened = b.at
}

// record adds the time since the last recorded moment to entry, which is one of b's categories, and returns that
// time.
func (b *stepTimings) record(entry *time.Duration) time.Duration {
	return b.recordUntil(entry, time.Now())
}

// recordUntil is like record, but for an interval that ended at until.
func (b *stepTimings) recordUntil(entry *time.Duration, until time.Time) time.Duration {
	d := until.Sub(b.at)
	*entry += d
	b.line.add(stretch{part: b.name(entry), begun: b.at, ended: until})
	b.at = until
	return d
}

// name returns the display name of a category.
func (b *stepTimings) name(entry *time.Duration) string {
	switch entry {
	case &b.input:
		return "input"
	case &b.compute:
		return "compute"
	case &b.wait:
		return "wait"
	case &b.comm:
		return "comm"
	case &b.optimizer:
		return "optimizer"
	case &b.save:
		return "save"
	}
	return "other"
}

// work returns the time from the last synchronization to the end of this rank's backward pass, for the control
// vector. All ranks synchronize at the same moment, up to message latency, so their clocks need not be compared.
func (b *stepTimings) work() int64 {
	if b.synced.IsZero() {
		return 0
	}
	return int64(b.at.Sub(b.synced))
}

// splitWait divides the time that this rank spent in the all-reduce of the controlVector into waiting for slower
// ranks (wait) and communication (comm). longest and mine are the results of stepTimings.work on the slowest rank
// and on this one. In the first step of a generation they are not available, and all of the time counts as wait.
func (b *stepTimings) splitWait(longest, mine int64) {
	b.synced = time.Now()
	wait := b.synced.Sub(b.at)
	if longest != 0 {
		wait = min(time.Duration(longest-mine), wait)
	}
	b.recordUntil(&b.wait, b.at.Add(wait))
	b.recordUntil(&b.comm, b.synced)
}

// close writes the timings to r and starts timing the next step.
func (b *stepTimings) close(r *control.Report) {
	b.record(&b.other)
	r.InputMS, r.ComputeMS, r.WaitMS, r.CommMS = ms(b.input), ms(b.compute), ms(b.wait), ms(b.comm)
	r.OptimizerMS, r.SaveMS, r.OtherMS = ms(b.optimizer), ms(b.save), ms(b.other)
	b.line.add(stretch{step: r.Step, begun: b.opened, ended: b.at})
	*b = stepTimings{opened: b.at, at: b.at, synced: b.synced, line: b.line}
}

func ms(d time.Duration) float64 { return float64(d.Microseconds()) / 1e3 }

// Package steptime measures a rank's training steps. A Timer divides each step's wall time into phases, and an Activity
// tells other goroutines what the rank is doing now and how its recent steps went. Operator profiles and parameter
// histograms are the optional measurements.
package steptime

import (
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

// A Phase is a category of time within a step.
type Phase int

// The phases of a step.
const (
	Other     Phase = iota // everything else, such as the program's own code between steps
	Input                  // reading samples
	Compute                // the forward and backward passes
	Wait                   // waiting for slower ranks
	Comm                   // communication that the backward pass does not hide
	Optimizer              // the parameter update
	Save                   // checkpointing
	phases
)

var phaseNames = [phases]string{"other", "input", "compute", "wait", "comm", "optimizer", "save"}

// A Timer breaks down the wall time of a step on this rank. A step lasts from the end of one Train call to the end of
// the next. Every moment is counted in exactly one phase:
//
//	other | input | compute | wait, comm | other | optimizer | save | other
//	      Train                    ↑ control vector                  Train returns
//
// The time from the end of this rank's backward pass to the last all-reduce is divided in two. Wait is the time
// during which the slowest rank was still in its backward pass, and Comm is the rest. Communication that overlapped
// with the backward pass counts as neither.
type Timer struct {
	spent  [phases]time.Duration
	opened time.Time // start of the step
	at     time.Time // time up to here is accounted for
	synced time.Time // when all ranks last synchronized; zero before the first step
	line   *timeline // receives every recorded interval
}

// Open starts timing the first step of a generation. The recorded intervals also go to a's timeline.
func (t *Timer) Open(a *Activity) {
	t.at, t.line = time.Now(), &a.past
	t.opened = t.at
}

// Record adds the time since the last recorded moment to phase p.
func (t *Timer) Record(p Phase) { t.recordUntil(p, time.Now()) }

func (t *Timer) recordUntil(p Phase, until time.Time) {
	t.spent[p] += until.Sub(t.at)
	t.line.add(span{phase: phaseNames[p], begun: t.at, ended: until})
	t.at = until
}

// Work returns the nanoseconds from the ranks' last synchronization to the end of this rank's backward pass. The
// ranks exchange this value in each step to find the slowest one (see SplitWait). All ranks synchronize at the same
// moment, up to message latency, so their clocks need not be compared.
func (t *Timer) Work() int64 {
	if t.synced.IsZero() {
		return 0
	}
	return int64(t.at.Sub(t.synced))
}

// SplitWait divides the time that this rank spent in the all-reduce of the control vector into Wait and Comm. longest
// and mine are the results of Work on the slowest rank and on this one. In the first step of a generation they are 0,
// and all of the time counts as Wait.
func (t *Timer) SplitWait(longest, mine int64) {
	t.synced = time.Now()
	wait := t.synced.Sub(t.at)
	if longest != 0 {
		wait = min(time.Duration(longest-mine), wait)
	}
	t.recordUntil(Wait, t.at.Add(wait))
	t.recordUntil(Comm, t.synced)
}

// SplitCompute sets the times that another framework has measured for its own step, and deducts them from Compute.
func (t *Timer) SplitCompute(comm, optimizer, wait time.Duration) {
	t.spent[Comm], t.spent[Optimizer], t.spent[Wait] = comm, optimizer, wait
	t.spent[Compute] = max(t.spent[Compute]-comm-optimizer-wait, 0)
}

// Blocked returns the time that this step has spent waiting for other ranks and communicating (the phases Wait and
// Comm), and the moment up to which the step has been timed.
func (t *Timer) Blocked() (d time.Duration, until time.Time) {
	return t.spent[Wait] + t.spent[Comm], t.at
}

// Close writes the step's timings to r and starts timing the next step.
func (t *Timer) Close(r *control.Report) {
	t.Record(Other)
	ms := func(p Phase) float64 { return Milliseconds(t.spent[p]) }
	r.InputMS, r.ComputeMS, r.WaitMS, r.CommMS = ms(Input), ms(Compute), ms(Wait), ms(Comm)
	r.OptimizerMS, r.SaveMS, r.OtherMS = ms(Optimizer), ms(Save), ms(Other)
	t.line.add(span{step: r.Step, begun: t.opened, ended: t.at})
	*t = Timer{opened: t.at, at: t.at, synced: t.synced, line: t.line}
}

// Milliseconds returns d in milliseconds, with microsecond precision.
func Milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1e3 }

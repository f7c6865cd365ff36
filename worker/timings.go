package worker

import (
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

// bill is where the wall time of a step went, on this rank. A step lasts from the end of one
// call of Train to the end of the next, and every moment of it stands in one entry:
//
//	other | input | compute | wait, comm | other | optimizer | save | other
//	      Train                    ↑ word                           Train returns
//
// Of the time from the end of this rank's backward pass to the last sum, wait is how long
// the slowest rank was still at its own, and comm the rest: what moved behind the backward
// pass is in neither.
type bill struct {
	input, compute, wait, comm, optimizer, save, other time.Duration

	opened time.Time // when its step began
	at     time.Time // up to which it is written
	freed  time.Time // when this rank last knew that all had arrived; zero before the first step
	line   *timeline // is told of each entry
}

// open begins the first bill of a generation.
func (b *bill) open(line *timeline) {
	b.at, b.line = time.Now(), line
	b.opened = b.at
}

// charge enters the time since the last entry, and returns it.
func (b *bill) charge(entry *time.Duration) time.Duration {
	return b.enter(entry, time.Now())
}

// enter is charge for the time up to a moment that has passed.
func (b *bill) enter(entry *time.Duration, until time.Time) time.Duration {
	d := until.Sub(b.at)
	*entry += d
	b.line.add(stretch{part: b.name(entry), begun: b.at, ended: until})
	b.at = until
	return d
}

// name is what people call an entry.
func (b *bill) name(entry *time.Duration) string {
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

// work is how long this rank needed to the end of its backward pass, since all ranks were
// last known to have arrived there: for the control word. The ranks know of that at the same
// time but for a message's latency, so no clocks are compared.
func (b *bill) work() int64 {
	if b.freed.IsZero() {
		return 0
	}
	return int64(b.at.Sub(b.freed))
}

// settle splits what passed until the control word was there, for which all ranks must have
// arrived. longest is the work of the slowest, mine this rank's. Where there is none to
// compare, in the first step of a generation, all of it is waiting.
func (b *bill) settle(longest, mine int64) {
	b.freed = time.Now()
	wait := b.freed.Sub(b.at)
	if longest != 0 {
		wait = min(time.Duration(longest-mine), wait)
	}
	b.enter(&b.wait, b.at.Add(wait))
	b.enter(&b.comm, b.freed)
}

// close fills a report in, and begins the next bill.
func (b *bill) close(r *control.Report) {
	b.charge(&b.other)
	r.InputMS, r.ComputeMS, r.WaitMS, r.CommMS = ms(b.input), ms(b.compute), ms(b.wait), ms(b.comm)
	r.OptimizerMS, r.SaveMS, r.OtherMS = ms(b.optimizer), ms(b.save), ms(b.other)
	b.line.add(stretch{step: r.Step, begun: b.opened, ended: b.at})
	*b = bill{opened: b.at, at: b.at, freed: b.freed, line: b.line}
}

func ms(d time.Duration) float64 { return float64(d.Microseconds()) / 1e3 }

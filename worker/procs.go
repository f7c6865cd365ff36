package worker

import (
	"runtime"
	"time"
)

// confined is the share of its time that reading ahead may take where Go has one processor:
// while a file is waited for, that one stands still.
const confined = 0.1

// confine has Go use one processor while a rank trains on a host whose cores all have a rank.
// With a second one, whatever wakes up in this process, as readers do in each step, runs on
// another rank's core, which all ranks then wait for. Who writes a checkpoint gets the second,
// and so does a stage, whose messages leave while it computes.
func (s *Session) confine(trains bool) {
	if !s.p.share {
		return
	}
	n := processors(s.p.cores, onHost(s.gen.Members, s.p.self.Host))
	if trains && s.stepper.late && s.st.Stages < 2 && !s.saving.open && s.stepper.ahead.busy() < confined {
		n = 1
	}
	runtime.GOMAXPROCS(n)
}

// pace is how much time is spent on something.
type pace struct {
	spent time.Duration
	since time.Time
	share float64 // of the time before
}

// over is the share of the last second or so.
func (p *pace) over(now time.Time) float64 {
	if took := now.Sub(p.since); took >= time.Second {
		p.share, p.spent, p.since = p.spent.Seconds()/took.Seconds(), 0, now
	}
	return p.share
}

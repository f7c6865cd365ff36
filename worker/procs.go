package worker

import "runtime"

// maxReadFraction is the largest fraction of time that prefetching may take while GOMAXPROCS is 1, because waiting
// for a file then stalls the whole process.
const maxReadFraction = 0.1

// limitProcs sets GOMAXPROCS to 1 during training if every core of the host runs a rank. Otherwise goroutines that
// wake up in each step, such as data readers, would run on another rank's core and delay all ranks.
//
// The limit does not apply while the rank writes a checkpoint, or to a pipeline stage, which sends while it
// computes.
func (s *Session) limitProcs(trains bool) {
	if !s.p.share {
		return
	}
	n := procsPerRank(s.p.cores, onHost(s.gen.Members, s.p.self.Host))
	if trains && s.stepper.late && s.st.Stages < 2 && !s.saving.open && s.stepper.ahead.Busy() < maxReadFraction {
		n = 1
	}
	runtime.GOMAXPROCS(n)
}

package worker

import (
	"cmp"
	"runtime"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/internal/sys/cgroup"
	"github.com/gorun-ml/gorun/internal/sys/parallel"
)

// usableCPUs returns the number of CPUs available to this process, ignoring GOMAXPROCS. It respects container
// limits.
func usableCPUs() int {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	runtime.SetDefaultGOMAXPROCS()
	return runtime.GOMAXPROCS(0)
}

// computeCores is like usableCPUs, but returns 1 for a container that is limited to one CPU, where Go's default is 2.
func computeCores() int {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	runtime.SetDefaultGOMAXPROCS()
	return cgroup.Processors()
}

// threadLimits holds the settings and the core count that determine how many compute threads a rank uses.
type threadLimits struct {
	asked int // --threads; 0 for the default
	procs int // GOMAXPROCS, if the environment sets it
	cores int
	grant control.CoreGrant
}

// perRank returns the number of threads for each of a host's ranks.
func (l threadLimits) perRank(ranks int) int {
	share := l.grant.Threads(l.cores, ranks)
	return cmp.Or(l.asked, min(share, cmp.Or(l.procs, share)))
}

// useCores sets this process's number of compute threads and, if p.share is set, GOMAXPROCS. By default, the host's
// cores are divided evenly among the given number of ranks.
func (p *process) useCores(ranks int) {
	if p.threads.cores > 0 {
		parallel.SetThreads(p.threads.perRank(ranks))
	}
	if p.share {
		runtime.GOMAXPROCS(p.procs(ranks))
	}
}

// reserveProcForNetwork raises GOMAXPROCS above the number of compute threads, so that a program's own loop can
// all-reduce while all of them are busy. Session.limitProcs does the same for Train.
func (p *process) reserveProcForNetwork() {
	if p.share {
		runtime.GOMAXPROCS(max(runtime.GOMAXPROCS(0), parallel.Threads()+1))
	}
}

// procs returns the GOMAXPROCS value for one of the given number of ranks that share a host's cores. The minimum is
// 2, because with one thread, incoming network messages would not be read while the model computes.
func (p *process) procs(ranks int) int {
	return max(2, p.threads.grant.Threads(p.cores, ranks), p.threads.asked)
}

// onHost returns how many of the job's members (ranks) run on the given host.
func onHost(members []rendezvous.Member, host string) int {
	n := 0
	for _, m := range members {
		if m.Host == host {
			n++
		}
	}
	return n
}

// maxReadFraction is the largest fraction of its time that a rank may spend prefetching data and still run with a
// GOMAXPROCS of 1 (see limitProcs). With that setting, waiting for a file stalls the whole process.
const maxReadFraction = 0.1

// limitProcs sets GOMAXPROCS to 1 during training if every core of the host runs a rank. Otherwise goroutines that
// wake up in each step, such as data readers, would run on another rank's core and delay all ranks.
//
// The limit does not apply while the rank writes a checkpoint, or to a pipeline stage, which sends while it
// computes. A rank with several threads gets a GOMAXPROCS above their number, so that it can communicate meanwhile.
func (s *Session) limitProcs(trains bool) {
	if !s.p.share {
		return
	}
	ranks := onHost(s.gen.Members, s.p.self.Host)
	n, threads := s.p.procs(ranks), s.p.threads.perRank(ranks)
	switch {
	case !trains:
	case threads > 1 && s.size > 1:
		n = max(n, threads+1)
	case threads == 1 && s.stepper.late && s.st.Stages < 2 && !s.saving.Open && s.stepper.ahead.Busy() < maxReadFraction:
		n = 1
	}
	runtime.GOMAXPROCS(n)
}

package worker

import (
	"fmt"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/worker/internal/input"
)

// If every core runs a rank, GOMAXPROCS is 1 during training, unless the rank spends much time waiting for files.
func TestLimitProcs(t *testing.T) { synctest.Test(t, testLimitProcs) }

func testLimitProcs(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	s := &Session{st: &State{}, p: &process{cores: 4, share: true, self: rendezvous.Member{Host: "h"}}, stepper: &stepper{late: true}}
	s.gen.Members = make([]rendezvous.Member, 4)
	for i := range s.gen.Members {
		s.gen.Members[i].Host = "h"
	}
	want := func(n int, what string) {
		t.Helper()
		if got := runtime.GOMAXPROCS(0); got != n {
			t.Errorf("%s: %d processors, want %d", what, got, n)
		}
	}
	s.limitProcs(true)
	want(1, "training")
	s.saving.Open = true
	s.limitProcs(true)
	want(2, "writing a checkpoint")
	s.saving.Open = false
	s.limitProcs(false)
	want(2, "afterwards")

	p := input.Sampling{Samples: 1, Batch: 1, Epochs: 1}
	slow := read{1, func(int, ...[]float32) error {
		lapse(20*time.Second, nil)
		return nil
	}}
	s.stepper.ahead = input.NewPrefetch(t.Context(), input.Source{Data: slow}, input.NewShares(p, input.Position{}, nil), 0, 1, 0, &input.Feed{})
	defer s.stepper.ahead.Close()
	lapse(time.Minute, nil)
	s.limitProcs(true)
	want(2, "waiting for files")
	lapse(time.Minute, nil)
	s.limitProcs(true)
	want(1, "files are there")

	s.stepper.late, s.gen.Members = false, s.gen.Members[:1]
	s.limitProcs(true)
	want(4, "alone")
	s.p.share = false
	s.stepper.late = true
	s.limitProcs(true)
	want(4, "GOMAXPROCS is set")
}

func TestThreadsFollowRanksOnHost(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	defer parallel.SetThreads(parallel.Threads())
	for _, c := range []struct {
		limits                threadLimits
		ranks, threads, procs int // procs is GOMAXPROCS during training
	}{
		{threadLimits{cores: 8}, 1, 8, 8},
		{threadLimits{cores: 8}, 3, 2, 3},
		{threadLimits{cores: 8, grant: control.CoreGrant{Host: 4}}, 2, 2, 3},
		{threadLimits{cores: 8, grant: control.CoreGrant{Slot: 1}}, 2, 1, 2},
		{threadLimits{cores: 8}, 16, 1, 1},
		{threadLimits{cores: 8, asked: 3}, 8, 3, 4},
		{threadLimits{cores: 8, procs: 2}, 2, 2, 5},
	} {
		runtime.GOMAXPROCS(5)
		p := &process{cores: 8, threads: c.limits, share: c.limits.procs == 0}
		s := &Session{st: &State{}, p: p, rankGroup: rankGroup{size: c.ranks}, stepper: &stepper{late: c.ranks >= 8}}
		s.gen.Members = make([]rendezvous.Member, c.ranks)
		p.useCores(c.ranks)
		s.limitProcs(true)
		if threads, procs := parallel.Threads(), runtime.GOMAXPROCS(0); threads != c.threads || procs != c.procs {
			t.Errorf("%+v, %d ranks: %d threads and GOMAXPROCS %d, want %d and %d", c.limits, c.ranks, threads, procs, c.threads, c.procs)
		}
	}
}

func TestThreadsFromEnvironment(t *testing.T) {
	for _, c := range []struct{ threads, procs, want string }{
		{"3", "", "<nil>"},
		{"2", "2", "<nil>"},
		{"3", "2", "--threads 3 (or GORUN_THREADS) is more than GOMAXPROCS=2 allows: raise or unset GOMAXPROCS"},
		{"many", "", "GORUN_THREADS=many: want 1 to 1024, or 0 for the default"},
	} {
		_, err := threadsFromEnvironment(func(name string) (string, bool) {
			return map[string]string{"GORUN_THREADS": c.threads, "GOMAXPROCS": c.procs}[name], true
		})
		if got := fmt.Sprint(err); got != c.want {
			t.Errorf("GORUN_THREADS=%s GOMAXPROCS=%s: %s, want %s", c.threads, c.procs, got, c.want)
		}
	}
}

func TestOwnLoopHasProcForNetwork(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	defer parallel.SetThreads(parallel.Threads())
	p := &process{cores: 8, share: true, threads: threadLimits{cores: 8}}
	p.useCores(2)
	if p.reserveProcForNetwork(); runtime.GOMAXPROCS(0) != 5 {
		t.Errorf("GOMAXPROCS = %d for %d threads, want 5", runtime.GOMAXPROCS(0), parallel.Threads())
	}
}

package worker

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorun-ml/gorun/internal/rendezvous"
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
	s.saving.open = true
	s.limitProcs(true)
	want(2, "writing a checkpoint")
	s.saving.open = false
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

// Package learntest runs a learner's training function in a test, with goroutines as ranks.
package learntest

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/control/seat/seattest"
	"github.com/gorun-ml/gorun/worker"
)

// Run calls f on n ranks, and fails the test with the first error.
func Run(t testing.TB, n int, f func(s *worker.Session) error) {
	t.Helper()
	if err := Try(t, n, f); err != nil {
		t.Fatalf("%d ranks: %v", n, err)
	}
}

// Try calls f on n ranks, and returns the first error.
func Try(t testing.TB, n int, f func(s *worker.Session) error) error {
	t.Helper()
	return job(n, f).Run()
}

// Limits on the number of ranks, and of injected kills and resizes, in a call to Disturbed.
const (
	mostRanks        = 8
	mostDisturbances = 6
)

// Disturbed calls f on a random number of ranks, and kills ranks and resizes the job at random. The first fault
// occurs within three steps. As under gorun, f must return the session's errors, and is called again whenever the
// set of ranks changes. A killed rank keeps running until its next collective fails.
func Disturbed(t testing.TB, seed uint64, f func(s *worker.Session) error) {
	t.Helper()
	random := rand.New(rand.NewPCG(seed, 1))
	j := job(2+random.IntN(mostRanks-1), f)
	var mu sync.Mutex
	next, left := 1+random.IntN(3), mostDisturbances
	j.Heard = func(j *seattest.Job, r control.Report) {
		mu.Lock()
		defer mu.Unlock()
		// A step of the newest generation shows that all of its ranks hold the state.
		if left == 0 || r.Step < next || r.Generation != j.Generation() {
			return
		}
		next, left = r.Step+1+random.IntN(4), left-1
		if r.Size > 1 && random.IntN(2) == 0 {
			j.Kill(random.IntN(r.Size))
		} else {
			j.Resize(1 + random.IntN(mostRanks))
		}
	}
	if err := j.Run(); err != nil {
		t.Fatalf("seed %d, generation %d: %v", seed, j.Generation(), err)
	}
}

func job(n int, f func(s *worker.Session) error) *seattest.Job {
	return &seattest.Job{Ranks: n, Main: func(ctx context.Context) error {
		return worker.Run(ctx, nil, func(_ context.Context, s *worker.Session) error { return f(s) })
	}}
}

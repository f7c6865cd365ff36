package worker

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// If every core runs a rank, GOMAXPROCS is 1 during training, unless the rank spends much time waiting for files.
func TestConfine(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	s := &Session{st: &State{}, p: &process{cores: 4, share: true, self: rendezvous.Member{Host: "h"}}, stepper: &stepper{sums: sums{late: true}}}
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

	s.stepper.ahead = &prefetch{reading: busyMeter{since: time.Now().Add(-time.Minute), spent: 20 * time.Second}}
	s.limitProcs(true)
	want(2, "waiting for files")
	s.stepper.ahead.reading.since = time.Now().Add(-time.Minute)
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

func TestReadingIsTimed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &slow{samples: 400, takes: func(int) time.Duration { return 50 * time.Millisecond }}
		p := Sampler{Samples: d.samples, Batch: 1, Epochs: 1, Data: d, Readers: 1}
		a := newPrefetch(t.Context(), newShares(p, position{}, nil), 0, 1, 0, fed(2, 1))
		defer a.join()
		for step := range 20 {
			if _, err := a.rows(step); err != nil {
				t.Fatal(err)
			}
			lapse(200*time.Millisecond, nil) // simulate computing the step
			if _, err := a.step(step + 1); err != nil {
				t.Fatal(err)
			}
		}
		if share := a.busy(); share < 0.2 || share > 0.3 {
			t.Errorf("reading takes %.2f of the time, want a quarter", share)
		}
	})
}

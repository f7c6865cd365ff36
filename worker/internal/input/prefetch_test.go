package input

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// slow is Data whose rows contain their sample index and epoch. Reading a row can be made to take time.
type slow struct {
	samples int
	takes   func(sample int) time.Duration
	bad     map[int]bool
	reading atomic.Int64 // number of concurrent reads
	most    atomic.Int64
}

func (d *slow) Len() int                                  { return d.samples }
func (d *slow) Row(sample int, inputs ...[]float32) error { return d.RowIn(-1, sample, inputs...) }

func (d *slow) RowIn(epoch, sample int, inputs ...[]float32) error {
	n := d.reading.Add(1)
	defer d.reading.Add(-1)
	for most := d.most.Load(); n > most && !d.most.CompareAndSwap(most, n); most = d.most.Load() {
	}
	if d.takes != nil {
		lapse(d.takes(sample))
	}
	if d.bad[sample] {
		return errors.New("corrupt record")
	}
	inputs[0][0], inputs[0][1], inputs[1][0] = float32(sample), float32(epoch), -float32(sample)
	return nil
}

// Each step gets the rows of the sampler's samples in the sampler's order, regardless of generation changes and of
// how long a row takes to read.
func TestPrefetchFollowsTheSampler(t *testing.T) {
	for seed := range uint64(60) {
		synctest.Test(t, func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 1))
			d := &slow{samples: 1 + r.IntN(60), takes: func(sample int) time.Duration {
				return time.Duration(uint64(sample)*0x9e3779b97f4a7c15>>54) * time.Microsecond
			}}
			p := Sampling{Samples: d.samples, Batch: 1 + r.IntN(20), Epochs: 1 + r.IntN(3), Seed: seed}
			src := Source{Data: d, Readers: r.IntN(5)}
			var was *Shares
			for at := 0; at < p.Total(Position{}, 1); {
				size := 1 + r.IntN(5)
				rank := r.IntN(size)
				was = NewShares(p, Position{}, was)
				a := NewPrefetch(t.Context(), src, was, rank, size, at, fed(2, 1))
				defer a.Close()
				for range 1 + r.IntN(20) {
					if at == a.end {
						break
					}
					check(t, a, NewShares(p, Position{}, nil).Step(at, rank, size))
					lapse(time.Duration(r.IntN(3)) * time.Millisecond) // simulate computing the step
					at++
				}
				a.Close()
			}
			if readers := max(src.Readers, 1); src.Readers > 0 && d.most.Load() > int64(readers) {
				t.Errorf("%d rows were read at once by %d readers", d.most.Load(), readers)
			}
		})
	}
}

// check fetches a step's rows and compares them with the expected ones.
func check(t *testing.T, a *Prefetch, want Share) {
	t.Helper()
	step, err := a.Step(want.Number)
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(step.Samples, want.Samples) || step.Epoch != want.Epoch || step.Weight != want.Weight || step.Number != want.Number {
		t.Fatalf("got %+v, want %+v", step, want)
	}
	rows, err := a.Batch(want.Number)
	if err != nil {
		t.Fatal(err)
	}
	for i, sample := range want.Samples {
		s := float32(sample)
		if got, wants := [3]float32{rows.inputs[0][2*i], rows.inputs[0][2*i+1], rows.inputs[1][i]}, [3]float32{s, float32(want.Epoch), -s}; got != wants {
			t.Fatalf("row %d of step %d is %v, want %v", i, want.Number, got, wants)
		}
	}
}

// An unreadable sample fails the step that needs it, and no earlier step. If a step has several, the error names
// the first.
func TestPrefetchReportsErrorAtItsStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := Sampling{Samples: 60, Batch: 10, Epochs: 1, Seed: 4}
		samples := NewShares(p, Position{}, nil).Step(3, 0, 1).Samples
		d := &slow{samples: 60, bad: map[int]bool{samples[4]: true, samples[8]: true, samples[5]: true}, takes: func(sample int) time.Duration {
			return time.Duration(60-sample) * time.Millisecond
		}}
		src := Source{Data: d, Readers: 4}
		a := NewPrefetch(t.Context(), src, NewShares(p, Position{}, nil), 0, 1, 0, fed(2, 1))
		defer a.Close()
		for step := range 3 {
			check(t, a, NewShares(p, Position{}, nil).Step(step, 0, 1))
		}
		if _, err := a.Step(3); err != nil {
			t.Fatal(err)
		}
		_, err := a.Batch(3)
		if want := fmt.Sprintf("sample %d: corrupt record", samples[4]); err == nil || err.Error() != want {
			t.Fatalf("%v, want %s", err, want)
		}
		check(t, a, NewShares(p, Position{}, nil).Step(4, 0, 1))
	})
}

// A step waits only for rows that could not be read while earlier steps were computed.
func TestStepWaitsForASlowReaderOnly(t *testing.T) {
	const computing = 40 * time.Millisecond
	for _, c := range []struct{ row, first, later time.Duration }{
		{2 * time.Millisecond, 20 * time.Millisecond, 0},                     // 20 ms per step
		{6 * time.Millisecond, 60 * time.Millisecond, 20 * time.Millisecond}, // 60 ms per step
	} {
		synctest.Test(t, func(t *testing.T) {
			p := Sampling{Samples: 100, Batch: 10, Epochs: 1}
			src := Source{Data: &slow{samples: 100, takes: func(int) time.Duration { return c.row }}, Readers: 1}
			a := NewPrefetch(t.Context(), src, NewShares(p, Position{}, nil), 0, 1, 0, fed(2, 1))
			defer a.Close()
			for step := range 10 {
				began := time.Now()
				check(t, a, NewShares(p, Position{}, nil).Step(step, 0, 1))
				want := c.later
				if step == 0 {
					want = c.first
				}
				if waited := time.Since(began); waited != want {
					t.Errorf("rows of %v: step %d waited %v, want %v", c.row, step, waited, want)
				}
				lapse(computing)
			}
		})
	}
}

func TestStepDoesNotWaitForABusyReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := Sampling{Samples: 30, Batch: 10, Epochs: 1}
		src := Source{Data: &slow{samples: 30, takes: func(int) time.Duration { return time.Second }}, Readers: 1}
		a := NewPrefetch(t.Context(), src, NewShares(p, Position{}, nil), 0, 1, 0, fed(2, 1))
		defer a.Close()
		synctest.Wait() // the reader is in the first row
		began := time.Now()
		if share, err := a.Step(1); err != nil || share.Number != 1 || time.Since(began) != 0 {
			t.Errorf("got step %d after %v (error %v), want step 1 at once", share.Number, time.Since(began), err)
		}
	})
}

// A step may leave its rows unread. Its buffers must not be reused while a reader is still filling them.
func TestBuffersOfAnUnreadStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := Sampling{Samples: 49, Batch: 16, Epochs: 1} // step 3 has one sample, and the buffers of step 0
		stuck := NewShares(p, Position{}, nil).Step(0, 0, 1).Samples[0]
		src := Source{Data: &slow{samples: 49, takes: func(sample int) time.Duration {
			if sample == stuck {
				return time.Minute
			}
			return 0
		}}}
		a := NewPrefetch(t.Context(), src, NewShares(p, Position{}, nil), 0, 1, 0, fed(2, 1))
		defer a.Close()
		synctest.Wait()
		for step := 1; step <= 3; step++ {
			check(t, a, NewShares(p, Position{}, nil).Step(step, 0, 1))
		}
	})
}

// When the generation ends, a call that is waiting for rows returns the cause.
func TestPrefetchEndsWithItsGeneration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cause := errors.New("the generation has ended")
		ctx, cancel := context.WithCancelCause(t.Context())
		p := Sampling{Samples: 10, Batch: 10, Epochs: 1}
		src := Source{Data: &slow{samples: 10, takes: func(int) time.Duration { return time.Minute }}, Readers: 2}
		a := NewPrefetch(ctx, src, NewShares(p, Position{}, nil), 0, 1, 0, fed(2, 1))
		if _, err := a.Step(0); err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(time.Second, func() { cancel(cause) })
		began := time.Now()
		if _, err := a.Batch(0); !errors.Is(err, cause) || time.Since(began) != time.Second {
			t.Errorf("after %v: %v, want %v after 1s", time.Since(began), err, cause)
		}
		a.Close()
		if took := time.Since(began); took != time.Minute {
			t.Errorf("the readers ended after %v, want 1m, when their current rows are read", took)
		}
	})
}

// A step's rows are read into preallocated memory.
func TestPrefetchAllocatesNothing(t *testing.T) {
	p := Sampling{Samples: 1000, Batch: 10, Epochs: 100}
	src := Source{Data: &slow{samples: 1000}}
	a := NewPrefetch(t.Context(), src, NewShares(p, Position{}, nil), 0, 1, 0, fed(2, 1))
	defer a.Close()
	at := 0
	next := func() {
		if _, err := a.Step(at); err != nil {
			t.Fatal(err)
		}
		if _, err := a.Batch(at); err != nil {
			t.Fatal(err)
		}
		at++
	}
	// Shuffling for a new epoch may allocate, but at most 3 times per 100 steps, which rounds down to 0.
	if n := testing.AllocsPerRun(1000, next); n > 0 {
		t.Errorf("%v allocations a step, want 0", n)
	}
}

// BenchmarkPrefetch measures the overhead of handing over a step whose rows take no time to read.
func BenchmarkPrefetch(b *testing.B) {
	for _, readers := range []int{1, 2} {
		b.Run(fmt.Sprintf("readers=%d", readers), func(b *testing.B) {
			p := Sampling{Samples: 64000, Batch: 64, Epochs: 1 << 30}
			src := Source{Data: &slow{samples: 64000}, Readers: readers}
			a := NewPrefetch(b.Context(), src, NewShares(p, Position{}, nil), 0, 1, 0, fed(2, 1))
			defer a.Close()
			b.ReportAllocs()
			for at := 0; b.Loop(); at++ {
				if _, err := a.Step(at); err != nil {
					b.Fatal(err)
				}
				if _, err := a.Batch(at); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

func TestReadingIsTimed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &slow{samples: 400, takes: func(int) time.Duration { return 50 * time.Millisecond }}
		p := Sampling{Samples: d.samples, Batch: 1, Epochs: 1}
		src := Source{Data: d, Readers: 1}
		a := NewPrefetch(t.Context(), src, NewShares(p, Position{}, nil), 0, 1, 0, fed(2, 1))
		defer a.Close()
		for step := range 20 {
			if _, err := a.Batch(step); err != nil {
				t.Fatal(err)
			}
			lapse(200 * time.Millisecond) // simulate computing the step
			if _, err := a.Step(step + 1); err != nil {
				t.Fatal(err)
			}
		}
		if share := a.Busy(); share < 0.2 || share > 0.3 {
			t.Errorf("reading takes %.2f of the time, want a quarter", share)
		}
	})
}

// lapse lets d pass on the clock of a synctest bubble.
func lapse(d time.Duration) { <-time.After(d) }

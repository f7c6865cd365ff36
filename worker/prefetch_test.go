package worker

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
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
		lapse(d.takes(sample), nil)
	}
	if d.bad[sample] {
		return errors.New("it is rotten")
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
			p := Sampler{Samples: d.samples, Batch: 1 + r.IntN(20), Epochs: 1 + r.IntN(3), Seed: seed, Readers: r.IntN(5), Data: d}
			var was *shares
			for at := 0; at < p.total(position{}, 1); {
				size := 1 + r.IntN(5)
				rank := r.IntN(size)
				was = newShares(p, position{}, was)
				a := newPrefetch(t.Context(), was, rank, size, at, fed(2, 1))
				defer a.join()
				for range 1 + r.IntN(20) {
					if at == a.end {
						break
					}
					check(t, a, newShares(p, position{}, nil).step(at, rank, size))
					lapse(time.Duration(r.IntN(3))*time.Millisecond, nil) // simulate computing the step
					at++
				}
				a.join()
			}
			if readers := max(p.Readers, 1); p.Readers > 0 && d.most.Load() > int64(readers) {
				t.Errorf("%d rows were read at once by %d readers", d.most.Load(), readers)
			}
		})
	}
}

// check fetches a step's rows and compares them with the expected ones.
func check(t *testing.T, a *prefetch, want Step) {
	t.Helper()
	step, err := a.step(want.Number)
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(step.Samples, want.Samples) || step.Epoch != want.Epoch || step.Weight != want.Weight || step.Number != want.Number {
		t.Fatalf("dealt %+v, want %+v", step, want)
	}
	rows, err := a.rows(want.Number)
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
func TestPrefetchFailsWhereItMust(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := Sampler{Samples: 60, Batch: 10, Epochs: 1, Seed: 4}
		samples := newShares(p, position{}, nil).step(3, 0, 1).Samples
		d := &slow{samples: 60, bad: map[int]bool{samples[4]: true, samples[8]: true, samples[5]: true}, takes: func(sample int) time.Duration {
			return time.Duration(60-sample) * time.Millisecond
		}}
		p.Data, p.Readers = d, 4
		a := newPrefetch(t.Context(), newShares(p, position{}, nil), 0, 1, 0, fed(2, 1))
		defer a.join()
		for step := range 3 {
			check(t, a, newShares(p, position{}, nil).step(step, 0, 1))
		}
		if _, err := a.step(3); err != nil {
			t.Fatal(err)
		}
		_, err := a.rows(3)
		if want := fmt.Sprintf("sample %d: it is rotten", samples[4]); err == nil || err.Error() != want {
			t.Fatalf("%v, want %s", err, want)
		}
		check(t, a, newShares(p, position{}, nil).step(4, 0, 1))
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
			p := Sampler{Samples: 100, Batch: 10, Epochs: 1, Readers: 1, Data: &slow{samples: 100, takes: func(int) time.Duration { return c.row }}}
			a := newPrefetch(t.Context(), newShares(p, position{}, nil), 0, 1, 0, fed(2, 1))
			defer a.join()
			for step := range 10 {
				began := time.Now()
				check(t, a, newShares(p, position{}, nil).step(step, 0, 1))
				want := c.later
				if step == 0 {
					want = c.first
				}
				if waited := time.Since(began); waited != want {
					t.Errorf("rows of %v: step %d waited %v, want %v", c.row, step, waited, want)
				}
				lapse(computing, nil)
			}
		})
	}
}

// When the generation ends, a call that is waiting for rows returns the cause.
func TestPrefetchEndsWithItsGeneration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancelCause(t.Context())
		p := Sampler{Samples: 10, Batch: 10, Epochs: 1, Readers: 2, Data: &slow{samples: 10, takes: func(int) time.Duration { return time.Minute }}}
		a := newPrefetch(ctx, newShares(p, position{}, nil), 0, 1, 0, fed(2, 1))
		if _, err := a.step(0); err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(time.Second, func() { cancel(errSuperseded) })
		began := time.Now()
		if _, err := a.rows(0); !errors.Is(err, errSuperseded) || time.Since(began) != time.Second {
			t.Errorf("after %v: %v, want %v after 1s", time.Since(began), err, errSuperseded)
		}
		a.join()
		if took := time.Since(began); took != time.Minute {
			t.Errorf("the readers ended after %v, want after the rows that they were at: 1m", took)
		}
	})
}

// TestTrainReadsData checks that training on Data gives the same losses as reading the same samples with a Row.
func TestTrainReadsData(t *testing.T) {
	data := newWaves(50, 5)
	p := Sampler{Batch: 8, Epochs: 2, Seed: 3}
	run := func(p Sampler, accumulate int, read ...Row) (losses []float64) {
		st := &State{Model: newRegression(5, 8, 1), Optimizer: &heavyBall{}, Rate: Constant(0.01), Accumulate: accumulate}
		if err := Run(t.Context(), st, func(_ context.Context, s *Session) error {
			for step := range s.Steps(p) {
				loss, err := s.Train(step, read...)
				if err != nil {
					return err
				}
				losses = append(losses, loss)
			}
			return s.Err()
		}); err != nil {
			t.Fatal(err)
		}
		return losses
	}
	p.Samples = 50
	for _, parts := range []int{1, 3} {
		want := run(p, parts, data.row)
		fed := p
		fed.Samples, fed.Data = 0, read{50, data.row}
		if got := run(fed, parts); !slices.Equal(got, want) || len(want) != 14 {
			t.Errorf("in %d parts: losses %v, want %v", parts, got, want)
		}
	}
}

type read struct {
	n   int
	row Row
}

func (d read) Len() int                                  { return d.n }
func (d read) Row(sample int, inputs ...[]float32) error { return d.row(sample, inputs...) }

func TestTrainIsToldOnceHowToRead(t *testing.T) {
	data := newWaves(50, 5)
	for _, c := range []struct {
		p    Sampler
		read []Row
		want string
	}{
		{Sampler{Samples: 50}, nil, "pass exactly one, or set the sampler's Data"},
		{Sampler{Samples: 50}, []Row{nil}, "pass exactly one, or set the sampler's Data"},
		{Sampler{Data: read{50, data.row}}, []Row{data.row}, "use only one of them"},
		{Sampler{Data: read{50, data.row}, Samples: 51}, nil, "Samples is 51, but Data has 50"},
		{Sampler{Data: read{0, data.row}}, nil, "its Data has no samples"},
		{Sampler{Data: read{50, data.row}, Readers: -1}, nil, "Readers is -1"},
	} {
		c.p.Batch, c.p.Epochs = 10, 1
		st := &State{Model: newRegression(5, 8, 1), Optimizer: &heavyBall{}, Rate: Constant(0.01)}
		err := Run(t.Context(), st, func(_ context.Context, s *Session) error {
			for step := range s.Steps(c.p) {
				if _, err := s.Train(step, c.read...); err != nil {
					return err
				}
			}
			return s.Err()
		})
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v, want %q", c.p, err, c.want)
		}
	}
}

// A step's rows are read into preallocated memory.
func TestPrefetchAllocatesNothing(t *testing.T) {
	p := Sampler{Samples: 1000, Batch: 10, Epochs: 100, Data: &slow{samples: 1000}}
	a := newPrefetch(t.Context(), newShares(p, position{}, nil), 0, 1, 0, fed(2, 1))
	defer a.join()
	at := 0
	next := func() {
		if _, err := a.step(at); err != nil {
			t.Fatal(err)
		}
		if _, err := a.rows(at); err != nil {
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
			p := Sampler{Samples: 64000, Batch: 64, Epochs: 1 << 30, Readers: readers, Data: &slow{samples: 64000}}
			a := newPrefetch(b.Context(), newShares(p, position{}, nil), 0, 1, 0, fed(2, 1))
			defer a.join()
			b.ReportAllocs()
			for at := 0; b.Loop(); at++ {
				if _, err := a.step(at); err != nil {
					b.Fatal(err)
				}
				if _, err := a.rows(at); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

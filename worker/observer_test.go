package worker

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/input"
)

// sampleCounter is a tally that is also an Observer. It sums the indices of the samples that it sees.
type sampleCounter struct {
	*tally
	seen  [1]float32
	total [2]float32 // sum of the sample indices, and number of samples
}

func (m *sampleCounter) Buffers() []Tensor {
	return []Tensor{{Name: "total", Shape: []int{2}, Data: kernels.Of(m.total[:])}}
}

func (m *sampleCounter) Observed() []float32 {
	m.seen[0] = 0
	for i, x := range m.x {
		m.seen[0] += m.mask[i] * x
	}
	return m.seen[:]
}

// Backward returns a NaN loss if any input is at least strange, which no real sample index is.
func (m *sampleCounter) Backward(ready func(int, []float32)) (float64, error) {
	loss, err := m.tally.Backward(ready)
	if slices.Max(m.x) >= strange {
		loss = math.NaN()
	}
	return loss, err
}

const strange = 1000

func (m *sampleCounter) Absorb(sum []float32, samples int) {
	m.total[0] += sum[0]
	m.total[1] += float32(samples)
}

// Each observation counts exactly once, regardless of which rank made it and which rank dies. A skipped step
// contributes nothing.
func TestObserved(t *testing.T) {
	const size, samples, epochs, killedAt, skippedAt = 3, 50, 4, 7, 12
	p := Sampler{Samples: samples, Batch: 10, Epochs: epochs, Seed: 1}
	var mu sync.Mutex
	var once sync.Once
	totals := map[int][2]float32{}
	errs, _ := RunCluster(t, size, control.Checkpointing{}, func(r *Rank) error {
		r.P.guards = control.Guards{OnNaN: control.OnNaNSkip}
		m := &sampleCounter{tally: newTally(r.Slot, func() {})}
		m.total[0] = float32(1e6 * r.Slot) // only rank 0's initial values are used
		st := &State{Model: m, Optimizer: &chronicle{}, Rate: Constant(1), Accumulate: 2, BucketBytes: 8}
		return r.Run(st, func(_ context.Context, s *Session) error {
			for step := range s.Steps(p) {
				if step.Number == killedAt && s.Rank() == 1 {
					once.Do(func() { r.cluster.Kill(r.Slot) })
				}
				if _, err := s.Train(step, func(sample int, in ...[]float32) error {
					in[0][0] = float32(sample)
					if step.Number == skippedAt && s.Rank() == 0 {
						in[0][0] = strange
					}
					return nil
				}); err != nil {
					return err
				}
			}
			mu.Lock()
			totals[s.Rank()] = m.total
			mu.Unlock()
			return nil
		})
	}, nil)
	if len(errs) > 0 {
		t.Fatal(errors.Join(errs...))
	}
	want := [2]float32{epochs * samples * (samples - 1) / 2, epochs * samples}
	for _, sample := range input.NewShares(p.sampling(), input.Position{}, nil).Step(skippedAt, 0, 1).Samples {
		want[0] -= float32(sample)
		want[1]--
	}
	for rank := range size {
		if got := totals[rank]; got != want {
			t.Errorf("rank %d: samples add up to %v, want %v", rank, got, want)
		}
	}
}

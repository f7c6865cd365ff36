package main

import (
	"slices"
	"time"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
)

// guards returns the milliseconds per step that go into detecting non-finite values and diverged ranks. In each
// step, a worker scans the gradients that are not known to be finite, and hashes 1% of the training state. guards
// times the same work while it runs the last batch again.
func guards(m worker.Model) (float64, error) {
	const (
		rounds = 21
		limit  = time.Second // each round is a whole pass of the model
	)
	sure, _ := m.(worker.FiniteChecker)
	params, state := m.Params(), 0
	for _, p := range params {
		state += 2 * len(p.Data.Bytes) // including the momentum
	}
	var took []time.Duration
	for i, start := 0, time.Now(); i == 0 || i < rounds && time.Since(start) < limit; i++ {
		took = append(took, 0)
		if _, err := m.Backward(func(_ int, grad []float32) {
			began := time.Now()
			_ = sure != nil && sure.FiniteGradient() || kernels.Finite(grad)
			took[i] += time.Since(began)
		}); err != nil {
			return 0, err
		}
		began, left := time.Now(), state/100
		for _, p := range params {
			n := min(left, len(p.Data.Bytes))
			kernels.CRC32C(0, p.Data.Bytes[:n])
			left -= n
		}
		took[i] += time.Since(began)
	}
	slices.Sort(took)
	return ms(took[len(took)/2]), nil
}

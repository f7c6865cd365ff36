package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/kernels"
)

// settler is a regression model that implements GradientBinder, Seeder and Noticer.
type settler struct {
	*regression
	own   [2][]float32
	drawn []string
}

func (m *settler) BindGradients(grads [][]float32) {
	m.g1, m.g2 = m.own[0], m.own[1]
	if grads != nil {
		m.g1, m.g2 = grads[0], grads[1]
	}
}

func (m *settler) Draw(seed uint64, epoch int, samples []int) {
	m.drawn = append(m.drawn, fmt.Sprint(seed, epoch, samples))
}

func (m *settler) Notice() string { return "nothing to see" }

// A model that writes its gradients directly into the buckets trains like a model whose gradients are copied, even
// across a rank failure and several sessions. Afterwards it uses its own memory again.
func TestBoundGradients(t *testing.T) {
	for _, accumulate := range []int{1, 2} {
		p := Sampler{Samples: 90, Batch: 16, Epochs: 3, Seed: 5}
		data := newWaves(p.Samples, 5)
		l := newLedger()
		var mu sync.Mutex
		var once sync.Once
		weights := map[int][]float32{}
		models := map[int]*settler{}
		errs, _ := RunCluster(t, 3, control.Checkpointing{}, func(r *Rank) error {
			m := &settler{regression: newRegression(5, 8, 1)}
			m.own = [2][]float32{m.g1, m.g2}
			st := &State{Model: m, Optimizer: &heavyBall{}, Rate: Constant(0.01), Accumulate: accumulate, BucketBytes: 64}
			err := r.Run(st, func(_ context.Context, s *Session) error {
				for step := range s.Steps(p) {
					if step.Number == 7 && s.Rank() == 1 {
						once.Do(func() { r.cluster.Kill(r.Slot) })
					}
					grads := s.stepper.reducer.Grads()
					if bound := &m.g1[0] == &kernels.As[float32](grads[0].Data)[0]; bound != (accumulate == 1) {
						return fmt.Errorf("with %d parts gradients are bound: %v", accumulate, bound)
					}
					drawn := len(m.drawn)
					if _, err := l.train(s, step, data.row); err != nil {
						return err
					}
					var want []string
					for lo := 0; !step.Again && len(want) < accumulate; lo += m.rows {
						want = append(want, fmt.Sprint(p.Seed, step.Epoch, step.Samples[min(lo, len(step.Samples)):min(lo+m.rows, len(step.Samples))]))
					}
					if got := m.drawn[drawn:]; !slices.Equal(got, want) {
						return fmt.Errorf("step %d drew for %v, want %v", step.Number, got, want)
					}
				}
				mu.Lock()
				weights[s.Rank()] = slices.Concat(m.w1, m.w2)
				mu.Unlock()
				return nil
			})
			mu.Lock()
			models[r.Slot] = m
			mu.Unlock()
			return err
		}, nil)
		if len(errs) > 0 {
			t.Fatal(errors.Join(errs...))
		}
		plain, _ := fit(t, 1, p, 1, nil)
		near(t, l, plain, 1e-4)
		sameBits(t, weights, 3)
		for slot, m := range models {
			if &m.g1[0] != &m.own[0][0] {
				t.Errorf("slot %d: gradients still lie in a bucket that was freed", slot)
			}
		}
	}
}

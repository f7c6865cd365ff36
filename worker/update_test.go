package worker

import (
	"context"
	"math"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
)

// fusedBall is a heavyBall that implements Fused, and records the factors that it receives.
type fusedBall struct {
	heavyBall
	factors []float64
}

func (o *fusedBall) StepScaled(rate, factor float64, params, grads []Tensor) error {
	o.factors = append(o.factors, factor)
	for _, g := range grads {
		kernels.Scale32(kernels.As[float32](g.Data), float32(factor))
	}
	return o.heavyBall.Step(rate, params, grads)
}

// keenBall records the gradient norm of every step.
type keenBall struct {
	heavyBall
	norms []float64
}

func (o *keenBall) Step(rate float64, params, grads []Tensor) error {
	sum := 0.0
	for _, g := range grads {
		for _, x := range kernels.As[float32](g.Data) {
			sum += float64(x) * float64(x)
		}
	}
	o.norms = append(o.norms, math.Sqrt(sum))
	return o.heavyBall.Step(rate, params, grads)
}

// ratedBall records the learning rate of every step.
type ratedBall struct {
	heavyBall
	rates []float64
}

func (o *ratedBall) Step(rate float64, params, grads []Tensor) error {
	o.rates = append(o.rates, rate)
	return o.heavyBall.Step(rate, params, grads)
}

// With --scale-batch, the batch and the learning rate of an unmodified program grow with the number of ranks.
func TestABatchIsScaledForAProgram(t *testing.T) {
	data := newWaves(64, 4)
	var rated [2]ratedBall
	errs, _ := RunCluster(t, 2, control.Checkpointing{}, func(r *Rank) error {
		r.P.scale = true
		st := &State{Model: newRegression(4, 5, 1), Optimizer: &rated[r.Slot], Rate: Constant(1. / 64), Ramp: 4}
		return r.Run(st, func(_ context.Context, s *Session) error {
			for step := range s.Steps(Sampler{Samples: 64, Batch: 8, Epochs: 2, Seed: 3}) {
				if step.Weight != 16 {
					t.Errorf("a step of %d samples, want 8 for each of 2 ranks", step.Weight)
				}
				if _, err := s.Train(step, data.row); err != nil {
					return err
				}
			}
			return nil
		})
	}, nil)
	for _, err := range errs {
		t.Error(err)
	}
	for i := range rated {
		var want []float64
		for _, ranks := range []float64{1, 1.25, 1.5, 1.75, 2, 2, 2, 2} {
			want = append(want, ranks/64)
		}
		if !slices.Equal(rated[i].rates, want) {
			t.Errorf("rank %d took its steps at the rates %v, want %v", i, rated[i].rates, want)
		}
	}
}

// trainTwo trains a regression on two ranks and returns the weights and norms of both.
func trainTwo(t *testing.T, clip float64, optimizer func() Optimizer) (weights [2][]float32, norms [2][]float64, used [2]Optimizer) {
	t.Helper()
	data := newWaves(96, 4)
	errs, _ := RunCluster(t, 2, control.Checkpointing{}, func(r *Rank) error {
		m := newRegression(4, 5, 1)
		o := optimizer()
		st := &State{Model: m, Optimizer: o, Rate: Constant(0.05), ClipNorm: clip}
		return r.Run(st, func(_ context.Context, s *Session) error {
			for step := range s.Steps(Sampler{Samples: 96, Batch: 16, Epochs: 2, Seed: 3}) {
				if _, err := s.Train(step, data.row); err != nil {
					return err
				}
				norms[s.Rank()] = append(norms[s.Rank()], s.stepper.norm)
			}
			weights[s.Rank()], used[s.Rank()] = slices.Concat(m.w1, m.w2), o
			return nil
		})
	}, nil)
	for _, err := range errs {
		t.Error(err)
	}
	if !slices.Equal(weights[0], weights[1]) || !slices.Equal(norms[0], norms[1]) {
		t.Errorf("the ranks differ: weights %v and %v, norms %v and %v", weights[0], weights[1], norms[0], norms[1])
	}
	return weights, norms, used
}

func TestFusedOptimizersGetTheFactor(t *testing.T) {
	want, norms, _ := trainTwo(t, 0, func() Optimizer { return &heavyBall{} })
	got, _, used := trainTwo(t, 0, func() Optimizer { return &fusedBall{} })
	if !slices.Equal(got[0], want[0]) {
		t.Errorf("with a factor the weights are %v, want %v", got[0], want[0])
	}
	if f := used[0].(*fusedBall).factors; len(f) != 12 || f[0] != 1.0/16 {
		t.Errorf("the factors of 12 steps of 16 samples are %v", f)
	}
	if norms[0][0] != 0 {
		t.Errorf("without ClipNorm the norm is %v, and costs a pass", norms[0][0])
	}
}

// The last batch of an epoch may be shorter than the others. Its loss and gradients are averaged over its actual
// number of samples.
func TestAShortBatchIsAveragedOverItsSamples(t *testing.T) {
	const samples = 10
	full, want := fit(t, 1, Sampler{Samples: samples, Batch: samples, Epochs: 3}, 1, nil)
	for _, size := range []int{1, 3} {
		short, got := fit(t, size, Sampler{Samples: samples, Batch: 4 * samples, Epochs: 3}, 1, nil)
		near(t, short, full, 1e-5)
		if d := approx.MaxDiff(got[0], want[0]); d > 1e-5 {
			t.Errorf("%d ranks: the weights differ by %g from those of full batches of the same samples", size, d)
		}
	}
}

func TestClipNorm(t *testing.T) {
	free, norms, _ := trainTwo(t, math.Inf(1), func() Optimizer { return &heavyBall{} })
	plain, _, _ := trainTwo(t, 0, func() Optimizer { return &heavyBall{} })
	if !slices.Equal(free[0], plain[0]) {
		t.Error("an infinite ClipNorm changed the weights")
	}
	sorted := slices.Sorted(slices.Values(norms[0]))
	limit := sorted[len(sorted)/2] // so that some steps are clipped and some aren't
	_, norms, used := trainTwo(t, limit, func() Optimizer { return &keenBall{} })
	clipped := 0
	for i, before := range norms[0] {
		after := used[0].(*keenBall).norms[i]
		if want := min(before, limit); !approx.Equal(after, want, 1e-4*want) {
			t.Errorf("step %d: a gradient of norm %v was applied with %v, want %v", i, before, after, want)
		}
		if before > limit {
			clipped++
		}
	}
	if clipped == 0 || clipped == len(norms[0]) {
		t.Errorf("%d of %d steps were clipped: the test tells nothing", clipped, len(norms[0]))
	}
	// Clipped steps give the same result with and without a Fused optimizer.
	plain, _, _ = trainTwo(t, limit, func() Optimizer { return &heavyBall{} })
	fused, _, _ := trainTwo(t, limit, func() Optimizer { return &fusedBall{} })
	if !slices.Equal(plain[0], fused[0]) {
		t.Errorf("clipped, weights are %v and with a factor %v", plain[0], fused[0])
	}
}

func TestClipNormMustBeANumber(t *testing.T) {
	for _, clip := range []float64{-1, math.NaN()} {
		st := &State{Model: newRegression(1, 1, 1), Optimizer: &heavyBall{}, Rate: Constant(1), ClipNorm: clip}
		if err := st.prepare(); err == nil {
			t.Errorf("ClipNorm %v was accepted", clip)
		}
	}
}

package worker

import (
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
)

// The rates match PyTorch's CosineAnnealingLR, PolynomialLR and OneCycleLR.
func TestSchedulesAreTorchs(t *testing.T) {
	for name, c := range map[string]struct {
		Schedule
		want []float64
	}{
		"cosine":     {Cosine(10, Constant(2)), []float64{2, 1.95105652, 1.80901699, 1.58778525, 1.30901699, 1, 0.690983006, 0.412214748, 0.190983006, 0.0489434837}},
		"polynomial": {Polynomial(8, 2, Constant(2)), []float64{2, 1.53125, 1.125, 0.78125, 0.5, 0.28125, 0.125, 0.03125, 0, 0}},
		"one cycle":  {OneCycle(10, Constant(2)), []float64{0.08, 1.04, 2, 1.90096926, 1.62349131, 1.22252404, 0.777483956, 0.376516692, 0.099038736, 8e-06}},
	} {
		for step, want := range c.want {
			if got := c.Schedule(step, 1); !approx.Equal(got, want, 1e-8) {
				t.Errorf("%s, step %d: %v, want %v", name, step, got, want)
			}
		}
		if got := c.Schedule(15, 1); !(got >= 0 && got < 1e-5) {
			t.Errorf("%s after its end: %v, want about 0", name, got)
		}
	}
}

func TestSchedules(t *testing.T) {
	s := WarmUp(4, Decay(10, 0.5, Scaled(Constant(0.1))))
	for _, c := range []struct {
		step int
		want float64
	}{{0, 0.04}, {3, 0.16}, {4, 0.2}, {9, 0.2}, {10, 0.1}, {20, 0.05}} {
		if got := s(c.step, 2); got < c.want-1e-12 || got > c.want+1e-12 {
			t.Errorf("rate of step %d on 2 ranks = %g, want %g", c.step, got, c.want)
		}
	}
}

//go:build gpu

package graph

import (
	"errors"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/worker/program"
)

func TestRecomputedGraphOnGPU(t *testing.T) {
	sums := [2]gradientSums{{}, {}}
	for i, on := range []program.Device{program.CPU{}, openGPU(t)} {
		m, err := New(unrolled(1, 16, 8))
		succeeds(t, err)
		succeeds(t, errors.Join(m.Recompute(), m.ComputeOn(on)))
		_, err = loaded(t, m).Backward(sums[i].of(m))
		if err != nil || m.Device() != on {
			t.Fatalf("%v, with the notice %q", err, m.Notice())
		}
		succeeds(t, m.ComputeOn(program.CPU{}))
	}
	for name, want := range sums[0] {
		if got := sums[1][name]; len(got) != len(want) || !(approx.MaxRelDiff(got, want, 1) < 1e-3) {
			t.Errorf("the gradient of %s is %v on the GPU, and %v on the CPU", name, got, want)
		}
	}
}

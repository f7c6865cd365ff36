package forecast

import (
	"testing"
	"time"

	"github.com/gorun-ml/gorun/topology"
)

func TestEfficiencyIsTheComputingPart(t *testing.T) {
	for _, c := range []struct {
		step Step
		took time.Duration
		want float64
	}{
		{Step{}, time.Second, 0},
		{Step{100 * time.Millisecond, 0}, 0, 1},
		{Step{100 * time.Millisecond, 0}, 100 * time.Millisecond, .5},
		{Step{100 * time.Millisecond, .5}, 50 * time.Millisecond, 1},
		{Step{100 * time.Millisecond, .5}, 150 * time.Millisecond, .5},
	} {
		if got := c.step.Efficiency(c.took); got != c.want {
			t.Errorf("%+v, %v: %v, want %v", c.step, c.took, got, c.want)
		}
	}
}

func TestAllReduceByName(t *testing.T) {
	w, links := topology.Uniform(8, 8), topology.Links{Remote: topology.Link{GBps: 1}, NICGBps: 1}
	took, ok := AllReduce(w, links, "ring", 800e6) // each rank sends 2 × 7/8 of the bytes
	if !ok || (took-1400*time.Millisecond).Abs() > time.Millisecond {
		t.Errorf("ring takes %v, %v; want 1.4 s", took, ok)
	}
	for _, name := range []string{Shared, "square"} {
		if _, ok := AllReduce(w, topology.TenGigabit(), name, 4); ok {
			t.Errorf("%s runs on 8 hosts", name)
		}
	}
}

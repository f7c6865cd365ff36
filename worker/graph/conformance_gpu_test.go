//go:build gpu && !race

package graph

import (
	"testing"

	"github.com/gorun-ml/gorun/worker/program"
)

// A GPU loads the calls that docs/reference/operators.md says it does, and agrees with the reference.
func TestConformanceOnGPU(t *testing.T) {
	gpu := openGPU(t)
	for _, f := range functions() {
		t.Run(f.name, func(t *testing.T) {
			for _, c := range f.calls {
				if c.refused != "" {
					continue
				}
				trial := c.trial(severalRows)
				trial.differentiate()
				m, err := trial.model(false)
				if err != nil {
					t.Fatal(err)
				}
				if err := trial.check(m, gpu); err != nil {
					t.Errorf("%v: %v", trial, err)
				}
				loaded, like := m.Device() == program.Device(gpu), new(likeGPU)
				if err := m.ComputeOn(like); err != nil {
					t.Fatal(err)
				}
				if err := m.Compile(1); err != nil || loaded == like.lacks {
					t.Errorf("%v: loaded by the GPU: %t, by its stand-in: %t, %v", trial, loaded, !like.lacks, err)
				}
			}
		})
	}
}

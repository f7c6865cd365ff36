package graph

import (
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/program"
	G "gorgonia.org/gorgonia"
)

// plan compiles a schedule of gorgonia nodes into a program, and loads it on a device.
func plan(l *schedule, memory map[*G.Node][]float32, on program.Device) (*model.Planned, error) {
	low, err := lower(l, memory)
	if err != nil {
		return nil, err
	}
	wanted := make([]program.Value, len(l.Wanted))
	for i, n := range l.Wanted {
		wanted[i] = low.values[n]
	}
	return model.Plan(&low.builder, low.memory, wanted, on)
}

package device

import (
	"errors"

	"github.com/gorun-ml/gorun/internal/compute/gpuhandle"
)

// makeRoom frees what it can if the GPU is too full for an allocation by s.
func (s *step) makeRoom(bytes int) error {
	if err := gpuhandle.HooksOf(s.gpu).MakeRoom(bytes); err != nil {
		return err
	}
	return s.gpu.reclaimInputs(bytes, s)
}

// reclaimInputs frees the input buffers of all steps but one if the GPU is too full for an allocation. Those buffers
// contain the weights unless these have mirrors. A step allocates its buffer again when it runs.
func (g *GPU) reclaimInputs(bytes int, except *step) error {
	const slack = 8 << 20 // the driver rounds allocations up
	free, _, err := g.device.Room()
	if err != nil || free >= uint64(bytes)+slack {
		return err
	}
	for _, s := range g.steps {
		if s != except && s.layout != nil {
			s.stale = true
			err = errors.Join(err, s.layout.inputs.free(g.device))
		}
	}
	return err
}

package model

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/internal/offload"
	"github.com/gorun-ml/gorun/worker/program"
)

// stageDevice returns the device that runs the chunks of a pipeline stage.
func (m *Model) stageDevice() program.Device {
	if gpu, ok := m.batch.device.(offload.Device); ok {
		return gpu
	}
	return m.host
}

// checkKernels returns a program.UnsupportedError if a device lacks an operator of the chunks. Their programs are
// loaded only in the first step, which is too late to choose the CPU.
func checkKernels(chunks []*chunk, on program.Device) error {
	if isCPU(on) {
		return nil
	}
	for _, c := range chunks {
		for _, e := range slices.Concat(c.forward, c.backward) {
			if err := offload.Check(e.Node.op); err != nil {
				return err
			}
		}
	}
	return nil
}

// loadSlots loads the programs that the writers have compiled on the stage's device.
func (m *Model) loadSlots(all program.Slots, writers []*writer) ([][]program.Phased, error) {
	if gpu, ok := m.stageDevice().(offload.Device); ok {
		var outputs [][]program.Value
		for _, w := range writers {
			outputs = append(outputs, w.outputs)
		}
		return gpu.LoadSlots(all, outputs)
	}
	if needs := int64(all.Bytes()); m.memoryLimit > 0 && needs > m.memoryLimit {
		return nil, worker.BadInput(fmt.Errorf("%w: raise Accumulate, or set Recompute", &worker.RoomError{Needs: needs}))
	}
	return m.host.LoadSlots(all), nil
}

// closeSlots frees the device memory that Reserve has allocated.
func (b *batch) closeSlots() (err error) {
	for _, c := range b.chunks {
		for _, s := range c.slots {
			err = cmp.Or(err, s.step.Close())
		}
		c.slots = nil
	}
	return err
}

// closeChunks frees all device memory of a pipeline stage.
func (b *batch) closeChunks() error {
	err := b.closeSlots()
	for _, c := range b.chunks {
		for _, pass := range c.predict {
			if pass != nil {
				err = cmp.Or(err, pass.Close())
			}
		}
	}
	return err
}

package worker

import (
	"context"
	"errors"
	"fmt"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/kernels/cuda"
	"github.com/gorun-ml/gorun/kernels/optim"
	"github.com/gorun-ml/gorun/worker/device"
	"github.com/gorun-ml/gorun/worker/program"
)

// equip opens the GPU that this rank was asked to compute on, and has the model compile for it.
func (p *process) equip(st *State) error {
	m, portable := st.Model.(Portable)
	if st.BFloat16 {
		if !portable {
			return BadInput(fmt.Errorf("worker.State: BFloat16: a %T can't round what it multiplies", st.Model))
		}
		if err := m.ComputeOn(st.processor()); err != nil {
			return err
		}
	}
	required := p.device.Kind == control.DeviceCUDA
	switch {
	case st.ShareState && required:
		return clash("ShareState", "--device cuda")
	case st.ShareState:
		return nil
	case st.Model == nil || p.device.Kind == control.DeviceCPU || p.device.Kind == "":
		return nil
	case st.roles != nil && required:
		return clash(st.roles.String(), "--device cuda")
	case st.tables != nil && required:
		return clash(dividedTables, "--device cuda")
	case st.ShardParameters && required:
		return clash("ShardParameters", "--device cuda")
	case st.roles != nil || st.tables != nil || st.ShardParameters:
		return nil
	case !portable && required:
		return BadInput(fmt.Errorf("--device cuda: a %T can't compute on a GPU: leave out --device (or GORUN_DEVICE)", st.Model))
	case !portable:
		return nil
	}
	found := false
	gpu, err := device.Open(p.driver, func(gpus int) (number int, err error) {
		found = true
		number, p.sharing, err = p.device.Choose(gpus)
		return number, err
	})
	switch {
	case err != nil && required && !device.Gone(err):
		return BadInput(fmt.Errorf("--device cuda: %w", err))
	case errors.Is(err, device.ErrNone) && !required:
		if found { // the driver shows a GPU, which this rank can't have
			p.job.Say(context.Background(), fmt.Sprintf("note: a rank on %s trains on the processor: %v", p.self.Host, err)) // a lost line costs nothing
		}
		return nil
	case err != nil:
		return err
	}
	gpu.Round(st.rounding())
	p.gpu = gpu
	if st.bound() {
		return nil
	}
	return m.ComputeOn(gpu)
}

// bound reports whether the model has to stay on the processor: it has large tables, which can't
// be copied for each step, and an optimizer that updates them there only.
func (st *State) bound() bool {
	_, moves := st.Optimizer.(Movable)
	return !moves && len(sparseParams(st.Model)) > 0
}

// rounding is what a GPU does to the numbers that it multiplies.
func (st *State) rounding() cuda.Rounding {
	switch {
	case st.TF32:
		return cuda.TF32
	case st.BFloat16:
		return cuda.BFloat16
	}
	return cuda.Exact
}

// processor is the host's.
func (st *State) processor() program.Device { return program.CPU{BFloat16: st.BFloat16} }

// unequip has the model compute on the host's processor again, and gives the GPU back.
func (p *process) unequip(st *State) error {
	if p.gpu == nil {
		return nil
	}
	err := errors.Join(p.lodge(st, false), st.Model.(Portable).ComputeOn(st.processor()), p.gpu.Close())
	p.gpu = nil
	return err
}

// lodge brings parameters to where the model computes, for good, or back to the host.
func (p *process) lodge(st *State, onGPU bool) (err error) {
	switch {
	case onGPU && st.placement == nil:
		st.placement, err = reside(p.gpu, st)
	case !onGPU && st.placement != nil:
		st.Optimizer.(Movable).RunOn(new(optim.Processor))
		err = st.placement.close()
		st.placement = nil
	}
	return err
}

// Device is what the model computes on: cpu, or the GPU's number and name.
func (s *Session) Device() string {
	if s.p.gpu == nil || s.st.Model.(Portable).Device() != program.Device(s.p.gpu) {
		return control.DeviceCPU
	}
	return s.p.gpu.String()
}

// lodge has the state live where the model was compiled for.
func (s *Session) lodge() error {
	p := s.p
	if p.gpu == nil {
		return nil
	}
	onGPU := s.Device() != control.DeviceCPU
	switch {
	case s.gen.ID > 1:
	case s.st.bound():
		s.Log("note: the whole step runs on the processor and none of it on the GPU: %T can't update rows of a table there", s.st.Optimizer)
	case !onGPU:
	case p.sharing > 1:
		s.Log("note: %d ranks of this host share %v: each waits while the others compute, and has a copy of its own of the model there", p.sharing, p.gpu)
	default:
		s.Log("note: training on %v", p.gpu)
	}
	return p.lodge(s.st, onGPU)
}

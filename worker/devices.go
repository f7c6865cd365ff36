package worker

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/gorun-ml/gorun/internal/compute/gpuhandle"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/kernels/cuda"
	"github.com/gorun-ml/gorun/worker/device"
	"github.com/gorun-ml/gorun/worker/internal/offload"
	"github.com/gorun-ml/gorun/worker/internal/rankgpu"
	"github.com/gorun-ml/gorun/worker/program"
)

// openDevice opens a GPU if one was requested. The process doesn't use it before claimDevice.
func (p *process) openDevice(st *State) error {
	m, portable := st.Model.(DeviceModel)
	if st.BFloat16 {
		if !portable {
			return BadInput(fmt.Errorf("worker.State: BFloat16: %T does not support reduced precision", st.Model))
		}
		if err := m.ComputeOn(st.cpuDevice()); err != nil {
			return err
		}
	}
	required := p.device.Kind == control.DeviceCUDA
	switch {
	case st.ShareState && required:
		return incompatible("ShareState", "--device cuda")
	case st.Model == nil, !required && !p.hasGPU():
		return nil
	case st.ShareState:
		return p.fallBackToCPU("ShareState cannot run on a GPU")
	case st.partitioned() && !required: // only CPUs skip padding, so ranks that exchange activations need one kind of device
		return p.fallBackToCPU(st.distribution() + " runs on GPUs only with --device cuda")
	case !portable && required:
		return BadInput(fmt.Errorf("--device cuda: %T cannot run on a GPU: remove --device (or GORUN_DEVICE)", st.Model))
	case !portable:
		return p.fallBackToCPU(fmt.Sprintf("%T cannot run on a GPU", st.Model))
	}
	gpu, err := p.assignment.Prepare(p.device)
	if p.mayUseCPU(err) { // claimDevice reports it, unless this process remains a spare
		p.unclaimed = true
		return nil
	}
	p.unclaimed = gpu != nil
	return p.handleOpenError(err)
}

// modelDevice returns the device on which the model uses this rank's GPU.
func (p *process) modelDevice(st *State) program.Device {
	if st.partitioned() {
		return offload.Device{GPU: p.gpu}
	}
	return p.gpu
}

// claimDevice allocates a GPU to a process that has become a rank, and makes the model compile for it.
func (p *process) claimDevice(st *State) (err error) {
	if !p.unclaimed {
		return nil
	}
	p.unclaimed = false
	if p.gpu, err = p.assignment.Claim(p.device); err != nil {
		return p.handleOpenError(err)
	}
	p.gpu.Round(st.rounding())
	if p.whyCPU = st.sparseFallbackReason(); p.whyCPU != "" { // decided before a pipeline stage drops the tables
		return nil
	}
	return st.Model.(DeviceModel).ComputeOn(p.modelDevice(st))
}

// hasGPU reports whether a GPU was requested and the host has one, even a broken one.
func (p *process) hasGPU() bool {
	if !p.device.WantsGPU() {
		return false
	}
	_, err := cuda.Devices(p.assignment.Driver)
	return !errors.Is(err, fs.ErrNotExist)
}

// mayUseCPU reports whether opening a GPU has failed in a way that --device auto tolerates.
func (p *process) mayUseCPU(err error) bool {
	return err != nil && p.device.Kind != control.DeviceCUDA && !(p.device.NoFallback && device.Gone(err))
}

// handleOpenError decides what follows if no GPU could be opened. It returns nil if the rank may use the CPU.
func (p *process) handleOpenError(err error) error {
	if errors.Is(err, cuda.ErrMemory) {
		err = fmt.Errorf("%w: %s", err, findGPUUsers)
	}
	switch {
	case p.mayUseCPU(err):
		return p.fallBackToCPU(fmt.Sprintf("a rank on %s trains on the CPU: %v", p.self.Host, err))
	case err == nil, device.Gone(err): // a replacement may find the GPU working
		return err
	case p.device.NoFallback:
		return BadInput(fmt.Errorf("--require-gpu: %w", err))
	}
	return BadInput(fmt.Errorf("--device cuda: %w", err))
}

// gpuAccess returns the GPU interface for a loop that has no Model.
func (p *process) gpuAccess() rankgpu.Access {
	required := p.device.Kind == control.DeviceCUDA
	open := func(awaitRank func()) (*device.GPU, error) {
		if !required && !p.hasGPU() {
			return nil, nil
		}
		gpu, err := p.assignment.Prepare(p.device)
		if err == nil || p.mayUseCPU(err) {
			awaitRank()
			gpu, err = p.assignment.Claim(p.device)
		}
		return gpu, p.handleOpenError(err)
	}
	return rankgpu.Access{Required: required, Open: open, FallBack: p.fallBackToCPU}
}

// rounding returns the precision of matrix multiplication inputs on a GPU.
func (st *State) rounding() cuda.Rounding {
	switch {
	case st.TF32:
		return cuda.TF32
	case st.BFloat16:
		return cuda.BFloat16
	}
	return cuda.Exact
}

// cpuDevice returns the host's CPU device.
func (st *State) cpuDevice() program.Device { return program.CPU{BFloat16: st.BFloat16} }

// closeDevice moves the model back to the CPU and releases the GPU.
func (p *process) closeDevice(st *State) error {
	if p.unclaimed {
		p.unclaimed = false
		return p.assignment.Close()
	}
	if p.gpu == nil {
		return nil
	}
	err := errors.Join(st.releaseGPU(), st.Model.(DeviceModel).ComputeOn(st.cpuDevice()), p.assignment.Close())
	p.gpu = nil
	return err
}

// Device returns the device that the model runs on: "cpu", or the GPU's index and name. An operator without a GPU
// kernel changes the result to "cpu" only when Steps or Evaluate has compiled the model.
func (s *Session) Device() string {
	if s.p.gpu == nil || s.p.whyCPU != "" || s.p.compiledForCPU(s.st) && s.st.Model.Rows() > 0 {
		return control.DeviceCPU
	}
	return s.p.gpu.String()
}

// describeGPU logs the GPU that the model runs on, and what keeps it from its full speed.
func (s *Session) describeGPU() {
	blas, others := "without", ""
	if gpuhandle.UsesBLAS(s.p.gpu) {
		blas = "with"
	}
	if s.size > 1 {
		others = " (rank 0; each rank selects its GPU)"
	}
	s.Log("note: training on %v, %s cuBLAS%s", s.p.gpu, blas, others)
	if s.st.rounding() == cuda.Exact {
		s.Log("note: the tensor cores are unused: set State.TF32 or State.BFloat16 to use them")
	}
	if !s.st.updatesOnGPU() {
		s.Log("note: the optimizer cannot run on the GPU, so each step copies the gradients to the CPU for the update, and the weights back")
	}
}

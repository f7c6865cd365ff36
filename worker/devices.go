package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/internal/sys/cgroup"
	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/kernels/cuda"
	"github.com/gorun-ml/gorun/kernels/optim"
	"github.com/gorun-ml/gorun/worker/device"
	"github.com/gorun-ml/gorun/worker/internal/gradsync"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
	"github.com/gorun-ml/gorun/worker/program"
)

// openDevice opens this rank's GPU, if one was requested, and makes the model compile for it.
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
	case (st.ShareState || st.partitioned()) && required:
		return incompatible(st.distribution(), "--device cuda")
	case st.ShareState || st.partitioned():
		return nil
	case st.Model == nil:
		return nil
	case !portable && required:
		return BadInput(fmt.Errorf("--device cuda: %T cannot run on a GPU: remove --device (or GORUN_DEVICE)", st.Model))
	case !portable:
		return nil
	}
	gpu, err := p.openGPU()
	if gpu == nil {
		return err
	}
	gpu.Round(st.rounding())
	p.gpu = gpu
	if st.needsCPU() {
		return nil
	}
	return m.ComputeOn(gpu)
}

// openGPU opens the GPU that --device assigns to this rank. It returns nil if the rank computes on the CPU.
func (p *process) openGPU() (*device.GPU, error) {
	if p.device.Kind == control.DeviceCPU || p.device.Kind == "" {
		return nil, nil
	}
	required, found := p.device.Kind == control.DeviceCUDA, false
	gpu, err := device.Open(p.driver, func(gpus int) (number int, err error) {
		found = true
		number, p.sharing, err = p.device.Choose(gpus)
		return number, err
	})
	switch {
	case err != nil && required && !device.Gone(err):
		return nil, BadInput(fmt.Errorf("--device cuda: %w", err))
	case errors.Is(err, device.ErrNone) && !required:
		if found { // the driver lists a GPU, but this rank cannot use it
			p.job.Say(context.Background(), fmt.Sprintf("note: a rank on %s trains on the CPU: %v", p.self.Host, err)) // best effort
		}
		return nil, nil
	}
	return gpu, err
}

// needsCPU reports whether the model must stay on the CPU. This is the case if the model has sparse embedding
// tables and the optimizer runs only on the CPU, as a sharded one does. The tables are too large to copy in each step.
func (st *State) needsCPU() bool {
	return !st.updatesOnGPU() && len(sparseParams(st.Model)) > 0
}

// updatesOnGPU reports whether the optimizer can run on a GPU. One that orthogonalizes its updates, as Muon does,
// cannot, because there are no GPU kernels for that. Neither can a sharded optimizer.
func (st *State) updatesOnGPU() bool {
	return implements[DeviceOptimizer](st.Optimizer) && !st.sharded() && tensor.MatricesOf(st.Optimizer) == nil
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
	if p.gpu == nil {
		return nil
	}
	err := errors.Join(p.placeState(st, false), st.Model.(DeviceModel).ComputeOn(st.cpuDevice()), p.gpu.Close())
	p.gpu = nil
	return err
}

// placeState moves the parameters to the GPU, where they stay, or back to the host.
func (p *process) placeState(st *State, onGPU bool) (err error) {
	switch {
	case onGPU && st.placement == nil:
		st.placement, err = newPlacement(p.gpu, st)
	case !onGPU && st.placement != nil:
		st.Optimizer.(DeviceOptimizer).RunOn(new(optim.Processor))
		err = st.placement.Close()
		st.placement = nil
	}
	return err
}

// Device returns the device that the model runs on: "cpu", or the GPU's index and name.
func (s *Session) Device() string {
	if s.p.gpu == nil || s.st.Model.(DeviceModel).Device() != program.Device(s.p.gpu) {
		return control.DeviceCPU
	}
	return s.p.gpu.String()
}

// placeState moves the state to the device that the model was compiled for.
func (s *Session) placeState() error {
	p := s.p
	if p.gpu == nil {
		return nil
	}
	onGPU := s.Device() != control.DeviceCPU
	switch {
	case s.gen.ID > 1:
	case s.st.needsCPU() && s.st.sharded():
		s.Log("note: the whole step runs on the CPU, because ShardOptimizer cannot update embedding rows on the GPU")
	case s.st.needsCPU():
		s.Log("note: the whole step runs on the CPU, because %T cannot update embedding rows on the GPU", s.st.Optimizer)
	case !onGPU:
	case p.sharing > 1:
		s.Log("note: %d ranks on this host share %v: they take turns computing, and each keeps its own copy of the model on it", p.sharing, p.gpu)
	default:
		s.Log("note: training on %v", p.gpu)
	}
	if onGPU && s.gen.ID == 1 && tensor.MatricesOf(s.st.Optimizer) != nil {
		s.Log("note: Muon has no GPU kernels, so each step copies the gradients to the CPU for the update, and the weights back")
	}
	return p.placeState(s.st, onGPU)
}

// newPlacement allocates the trained state on the GPU. If the optimizer cannot run there, it returns nil: the
// parameters stay on the host and the model uploads them in each step.
func newPlacement(gpu *device.GPU, st *State) (*gradsync.Placement, error) {
	if !st.updatesOnGPU() {
		return nil, nil
	}
	frozen, _ := st.base()
	p, err := gradsync.NewPlacement(gpu, internalTensors(slices.Concat(st.Model.Params(), st.optimizer)), internalTensors(frozen))
	if err == nil {
		st.Optimizer.(DeviceOptimizer).RunOn(gpu)
	}
	return p, err
}

// usableCPUs returns the number of CPUs available to this process, ignoring GOMAXPROCS. It respects container
// limits.
func usableCPUs() int {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	runtime.SetDefaultGOMAXPROCS()
	return runtime.GOMAXPROCS(0)
}

// computeCores is like usableCPUs, but returns 1 for a container that is limited to one CPU, where Go's default is 2.
func computeCores() int {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	runtime.SetDefaultGOMAXPROCS()
	return cgroup.Processors()
}

// threadLimits holds the settings and the core count that determine how many compute threads a rank uses.
type threadLimits struct {
	asked int // --threads; 0 for the default
	procs int // GOMAXPROCS, if the environment sets it
	cores int
	grant control.CoreGrant
}

// perRank returns the number of threads for each of a host's ranks.
func (l threadLimits) perRank(ranks int) int {
	share := l.grant.Threads(l.cores, ranks)
	return cmp.Or(l.asked, min(share, cmp.Or(l.procs, share)))
}

// useCores sets this process's number of compute threads and, if p.share is set, GOMAXPROCS. By default, the host's
// cores are divided evenly among the given number of ranks.
func (p *process) useCores(ranks int) {
	if p.threads.cores > 0 {
		parallel.SetThreads(p.threads.perRank(ranks))
	}
	if p.share {
		runtime.GOMAXPROCS(p.procs(ranks))
	}
}

// reserveProcForNetwork raises GOMAXPROCS above the number of compute threads, so that a program's own loop can
// all-reduce while all of them are busy. Session.limitProcs does the same for Train.
func (p *process) reserveProcForNetwork() {
	if p.share {
		runtime.GOMAXPROCS(max(runtime.GOMAXPROCS(0), parallel.Threads()+1))
	}
}

// procs returns the GOMAXPROCS value for one of the given number of ranks that share a host's cores. The minimum is
// 2, because with one thread, incoming network messages would not be read while the model computes.
func (p *process) procs(ranks int) int {
	return max(2, p.threads.grant.Threads(p.cores, ranks), p.threads.asked)
}

// onHost returns how many of the job's members (ranks) run on the given host.
func onHost(members []rendezvous.Member, host string) int {
	n := 0
	for _, m := range members {
		if m.Host == host {
			n++
		}
	}
	return n
}

// maxReadFraction is the largest fraction of its time that a rank may spend prefetching data and still run with a
// GOMAXPROCS of 1 (see limitProcs). With that setting, waiting for a file stalls the whole process.
const maxReadFraction = 0.1

// limitProcs sets GOMAXPROCS to 1 during training if every core of the host runs a rank. Otherwise goroutines that
// wake up in each step, such as data readers, would run on another rank's core and delay all ranks.
//
// The limit does not apply while the rank writes a checkpoint, or to a pipeline stage, which sends while it
// computes. A rank with several threads gets a GOMAXPROCS above their number, so that it can communicate meanwhile.
func (s *Session) limitProcs(trains bool) {
	if !s.p.share {
		return
	}
	ranks := onHost(s.gen.Members, s.p.self.Host)
	n, threads := s.p.procs(ranks), s.p.threads.perRank(ranks)
	switch {
	case !trains:
	case threads > 1 && s.size > 1:
		n = max(n, threads+1)
	case threads == 1 && s.stepper.late && s.st.Stages < 2 && !s.saving.Open && s.stepper.ahead.Busy() < maxReadFraction:
		n = 1
	}
	runtime.GOMAXPROCS(n)
}

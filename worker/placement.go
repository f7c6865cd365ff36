package worker

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/gorun-ml/gorun/kernels/optim"
	"github.com/gorun-ml/gorun/worker/internal/aliasing"
	"github.com/gorun-ml/gorun/worker/internal/gradsync"
	"github.com/gorun-ml/gorun/worker/internal/offload"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// updatesOnGPU reports whether the optimizer can run on a GPU. For a sharded state, it must compute the same bits as
// on the CPU, because recovery and full GPUs update shards there. Norms and matrix products don't.
func (st *State) updatesOnGPU() bool {
	matrices := tensor.MatricesOf(st.Optimizer)
	switch {
	case !implements[DeviceOptimizer](st.Optimizer):
		return false
	case st.sharded():
		return matrices == nil && !implements[NormBasedOptimizer](st.Optimizer)
	}
	return matrices == nil || implements[tensor.MatrixLauncher](matrices)
}

// placeState allocates the state on the device that the model was compiled for. If the optimizer cannot run there,
// the parameters stay on the host and the model uploads them in each step.
func (s *Session) placeState() error {
	p, st := s.p, s.st
	if p.gpu == nil {
		return nil
	}
	if p.compiledForCPU(st) {
		return errors.Join(p.checkCompiledDevice(st), st.releaseGPU())
	}
	if s.gen.ID == 1 {
		s.describeGPU()
	}
	if st.placement != nil || !st.updatesOnGPU() {
		return nil
	}
	frozen, _ := st.base()
	state := gradsync.State{Frozen: internalTensors(frozen)}
	if st.sharded() {
		return s.placeShards(state)
	}
	return s.placeReplica(state)
}

// placeReplica adds the whole trained state to state, and keeps that on the GPU until Run returns.
func (s *Session) placeReplica(state gradsync.State) (err error) {
	st := s.st
	state.Weights, state.Moments = internalTensors(aliasing.Params(st.Model)), internalTensors(st.optimizer)
	if o, ok := tensor.MatricesOf(st.Optimizer).(tensor.MatrixLauncher); ok {
		state.Scratch = o.Scratch()
	}
	if st.placement, err = gradsync.NewPlacement(s.p.gpu, state); err == nil {
		st.Optimizer.(DeviceOptimizer).RunOn(s.p.gpu)
	}
	return err
}

// placeShards adds this rank's shards to state, and keeps that on the GPU until the session ends, if it fits.
func (s *Session) placeShards(state gradsync.State) (err error) {
	st, gpu := s.st, s.p.gpu
	state.Weights, state.Moments = st.store.Trainable()
	st.placement, err = st.gpuShards.Place(gpu, state, st.store.LargestGradient(), func() {
		if s.parallel.Replica == 0 {
			s.p.say(fmt.Sprintf("note: the state of rank %d doesn't fit on %v, so its optimizer runs on the CPU, and each pass uploads the weights", s.rank, gpu))
		}
	})
	if err == nil {
		st.store.RunOn(&st.gpuShards)
	}
	return err
}

// lendWeights lets the body of a training loop use weights that are on the GPU.
func (s *Session) lendWeights() error {
	st := s.st
	if st.placement == nil || st.ShardParameters { // with which Model.Params has no values
		return nil
	}
	reason := aliasing.Reason(st.Model)
	aliased := reason != "" && !st.ResidentWeights
	if aliased && !s.p.notedCopies {
		s.p.notedCopies = true
		s.Log("note: each step copies the weights from the GPU and back, because the program %s: "+
			"to avoid that, see State.ResidentWeights", reason)
	}
	return st.placement.EndStep(aliased)
}

// returnFromGPU gives the state back to the host at the end of a session. Shards also lose their GPU memory, because
// recovery redistributes them.
func (st *State) returnFromGPU() error {
	if st.sharded() {
		return cmp.Or(st.placement.MoveToHost(), st.releaseGPU())
	}
	return st.placement.MoveToHost()
}

// releaseGPU frees the state's GPU memory, and makes the optimizer run on the CPU.
func (st *State) releaseGPU() error {
	placement := st.placement
	if placement == nil {
		return nil
	}
	st.store.RunOn(new(optim.Processor))
	st.Optimizer.(DeviceOptimizer).RunOn(new(optim.Processor))
	st.placement, st.gpuShards = nil, offload.Shards{}
	return placement.Close()
}

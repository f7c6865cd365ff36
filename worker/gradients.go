package worker

import (
	"fmt"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/aliasing"
	"github.com/gorun-ml/gorun/worker/internal/gradsync"
)

// bucketLimits returns the maximum sizes of this session's gradient buckets: State.BucketBytes if it is set, and
// otherwise sizes derived from the cost model.
func (n *interconnect) bucketLimits() gradsync.Limits {
	if count := n.st.BucketBytes; count > 0 {
		return gradsync.Limits{First: count, Rest: count}
	}
	return gradsync.LimitsFor(n.comm.World(), n.links, len(sharing(n.mesh, n.rank)) == n.size)
}

// checkWire returns an error unless gradients can be all-reduced in type t, the value of State.Wire.
func checkWire(t kernels.Type) error {
	switch t {
	case 0, kernels.Float32, kernels.Float16, kernels.BFloat16, kernels.Block8:
		return nil
	}
	return BadInput(fmt.Errorf("worker.State: Wire is %v: want kernels.Float32, Float16, BFloat16 or Block8", t))
}

// sparseParams returns the indices of the parameters with sparse gradients.
func sparseParams(m Model) []int {
	if m, ok := m.(Sparse); ok {
		return m.SparseParams()
	}
	return nil
}

// mayUsePeerAccess reports whether the GPUs may sum gradients by reading each other's memory (CUDA peer access).
// The placement of ranks on hosts must allow it, and no setting may require the gradients to go through host
// memory.
func (n *interconnect) mayUsePeerAccess() bool {
	return n.st.coordinates() == 1 && gradsync.FitsPeerAccess(world(n.gen)) && n.p.network.Transport != TransportTCP && n.p.network.Algorithm == "" &&
		n.p.device.WantsGPU() && (n.st.Wire == 0 || n.st.Wire == kernels.Float32)
}

// logRoute logs whether gradients are reduced on the GPUs, or why they go through host memory. It does so only when
// the job starts, and not again after a failure or a resize.
func (s *Session) logRoute() {
	if note := s.stepper.reducer.RouteNote(); note != "" && s.gen.ID <= 1 {
		s.Log("note: %s", note)
	}
}

// bucketBytes returns an upper bound on the total size of the gradient buckets for st's model.
func bucketBytes(st *State) int {
	return gradsync.Layout{Params: internalTensors(aliasing.Params(st.Model)), Unbucketed: sparseParams(st.Model), Wire: st.Wire}.MaxBytes()
}

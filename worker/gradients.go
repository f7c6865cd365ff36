package worker

import (
	"fmt"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/gradsync"
)

// limits returns the maximum sizes of this session's gradient buckets: State.BucketBytes if it is set, and
// otherwise sizes derived from the cost model.
func (s *Session) limits() gradsync.Limits {
	if n := s.st.BucketBytes; n > 0 {
		return gradsync.Limits{First: n, Rest: n}
	}
	return gradsync.LimitsFor(s.comm.World(), s.links, len(sharing(s.mesh, s.rank)) == s.size)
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
func (s *Session) mayUsePeerAccess() bool {
	return s.groups == nil && gradsync.FitsPeerAccess(world(s.gen)) && s.p.network.Transport != TransportTCP && s.p.network.Algorithm == "" &&
		s.p.device.Kind != "" && s.p.device.Kind != control.DeviceCPU && (s.st.Wire == 0 || s.st.Wire == kernels.Float32)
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
	return gradsync.Layout{Params: st.Model.Params(), Unbucketed: sparseParams(st.Model), Wire: st.Wire}.MaxBytes()
}

// A loss with ignored targets is the mean over the non-ignored targets in the global batch, as with PyTorch's
// ignore_index. The model weights each row by the fraction of its targets that are not ignored, so the sums of
// losses and gradients are divided by
//
//	samples - ignored targets of all ranks / targets per sample
//
// The control vector reports whether any rank ignored a target. Only then are the counts summed, in a separate
// all-reduce, because an extra element in a bucket would change the order in which its gradients are summed.

// ignoredTargets counts the targets that a step ignores.
type ignoredTargets struct {
	count   [1]int64 // this rank's count; after sum, the count over all ranks
	samples float64  // after sum: the count divided by the number of targets per sample
}

// countIgnored counts the ignored targets of the micro-batch whose loss was just computed. With model parallelism,
// only one rank of each replica counts them.
func (x *stepper) countIgnored(rows int) {
	if x.groups.scores() {
		x.ignored.count[0] += int64(x.feed.IgnoredIn(0, rows))
	}
}

// markIgnored notes in this rank's control vector whether it has ignored any target.
func (x *stepper) markIgnored(w *controlVector) {
	if x.ignored.count[0] > 0 {
		w[wordTargets] = int64(x.feed.TargetsPerSample())
	}
}

// sum all-reduces the ranks' counts of ignored targets. It skips that if the reduced controlVector (all) shows that
// no rank ignored any. It is collective.
func (t *ignoredTargets) sum(world *collective.Comm, all *controlVector) error {
	if all[wordTargets] == 0 {
		return nil
	}
	err := world.AllReduce(kernels.Of(t.count[:]), kernels.Sum)
	t.samples = float64(t.count[0]) / float64(all[wordTargets])
	return err
}

// divisor returns the divisor for a step's sums of losses and gradients. If all targets were ignored, the sums are
// 0 and divisor returns 1.
func (t *ignoredTargets) divisor(samples int) float64 {
	if t.all(samples) {
		return 1
	}
	return float64(samples) - t.samples
}

// all reports whether every target was ignored in a global batch with the given number of samples.
func (t *ignoredTargets) all(samples int) bool { return t.samples > 0 && t.samples == float64(samples) }

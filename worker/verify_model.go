package worker

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// A modelReplica detects ranks whose parameters or optimizer state have diverged, for example through a bit flip
// or a faulty CPU. In each step, all ranks hash the same slice of their state, and compare the hashes through the
// control vector. The slice advances from step to step:
//
//	step     0      1      2      3   |  4 …
//	state [ w1   |  w1 b1| w2    | velocity ]  with every = 4
//
// Each step therefore costs the same, and the whole state is compared once in each period of m.every steps.
// State.Extra is not compared, because it may legitimately differ between ranks. Programs without a model use a
// sumReplica instead.
type modelReplica struct {
	tensors []Tensor        // parameters, then the optimizer's
	at      rangeDownloader // nil if the tensors are always on the host
	bytes   int
	every   int
}

// A rangeDownloader makes the bytes [lo, hi) of a tensor's host memory current, if a GPU holds the tensor.
type rangeDownloader interface {
	DownloadRange(t tensor.Tensor, lo, hi int)
}

// newModelReplica returns a replica that compares st between ranks at the given interval in steps. It returns
// nil if verification is off or no two ranks hold the same state.
func newModelReplica(st *State, every, size int) *modelReplica {
	if every == 0 || size == 1 || size == st.coordinates() {
		return nil
	}
	own := renamed(extraPrefix, st.Extra)
	m := &modelReplica{at: st.placement, every: every, tensors: slices.DeleteFunc(slices.Clone(st.all), func(t Tensor) bool {
		return slices.ContainsFunc(own, func(o Tensor) bool { return o.Name == t.Name })
	})}
	for _, t := range m.tensors {
		m.bytes += len(t.Data.Bytes)
	}
	return m
}

// hash returns the hash of the slice of the state that is checked in step.
func (m *modelReplica) hash(step int) int64 {
	part := step % m.every
	lo, hi := m.bytes*part/m.every, m.bytes*(part+1)/m.every
	var sum uint32
	for _, t := range m.tensors {
		if hi <= 0 {
			break
		}
		n := len(t.Data.Bytes)
		if lo < n {
			if m.at != nil {
				m.at.DownloadRange(tensor.Tensor(t), max(lo, 0), min(hi, n))
			}
			sum = kernels.CRC32C(sum, t.Data.Bytes[max(lo, 0):min(hi, n)])
		}
		lo, hi = lo-n, hi-n
	}
	return int64(sum)
}

func (m *modelReplica) checksums() ([]Tensor, []int64) {
	sums := make([]int64, len(m.tensors))
	for i, t := range m.tensors {
		sums[i] = int64(kernels.CRC32C(0, t.Data.Bytes))
	}
	return m.tensors, sums
}

func (m *modelReplica) triage(v *verifier, found []mismatch) ([]mismatch, error) {
	found, err := v.outvote(found, m.tensors)
	for _, x := range found {
		if _, ok := x.from(); !ok {
			return nil, v.undecided(x)
		}
	}
	return found, err
}

func (m *modelReplica) repaired(v *verifier, fixed []mismatch) error {
	v.log("warning: before step %d, %s: repaired from the other ranks; if this recurs, test that host's memory", v.st.step+1, v.difference(fixed))
	return nil
}

// A snapshotReplica is the latest snapshot of a Replicated state. It is compared like a model.
type snapshotReplica struct {
	modelReplica
	owner   Replicated
	repairs int // in this generation
}

// A residentSnapshot is a Replicated state that may keep part of its snapshot on a GPU until Tensors is called.
type residentSnapshot interface {
	rangeDownloader
	// ListTensors is like Tensors, but downloads nothing.
	ListTensors() ([]Tensor, error)
}

// refresh returns the replica for owner's latest snapshot, or nil if there is none.
func (r *snapshotReplica) refresh(owner Replicated, every int) replica {
	list := owner.Tensors
	resident, ok := owner.(residentSnapshot)
	if ok {
		list = resident.ListTensors
	}
	tensors, err := list()
	if err != nil {
		return nil // the error is reported when a checkpoint needs the tensors
	}
	r.owner, r.modelReplica = owner, modelReplica{tensors: tensors, at: resident, every: every}
	for _, t := range tensors {
		r.bytes += len(t.Data.Bytes)
	}
	return r
}

// triage fails the job if there is no majority, or if the difference keeps recurring.
func (r *snapshotReplica) triage(v *verifier, found []mismatch) ([]mismatch, error) {
	if len(found) == 0 {
		return nil, nil
	}
	r.repairs++
	if _, majority := found[0].from(); !majority || r.repairs > maxRepairs {
		return nil, diverged{disagreement{found[0].odd()[0], fmt.Errorf("after step %d, %s is not the same on all ranks: "+
			"change weights in the same way on every rank, and pass a custom solver's state to job.Keep", v.st.step, found[0].name)}}
	}
	return r.modelReplica.triage(v, found)
}

func (r *snapshotReplica) repaired(v *verifier, fixed []mismatch) error {
	return cmp.Or(r.modelReplica.repaired(v, fixed), r.owner.Reload())
}

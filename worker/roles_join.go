package worker

import (
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/input"
)

// join assigns mesh coordinates (roles) to the ranks at the start of a generation, and gives each rank the state of
// its role. If a role is lost or training has not started, all ranks initialize the state by calling first, which
// is collective here.
func (r *roles) join(c *collective.Comm, st *State, all []syncStatus, from int, first func() error) error {
	step := 0
	if all[from].ready {
		step = all[from].step
	}
	if step > 0 {
		if err := r.advance(c, st, all, step); err != nil {
			return err
		}
	}
	r.pending = r.pending[:0]
	if st.ready = st.ready && step > 0; !st.ready {
		clear(r.copies)
	}
	has, err := r.survey(c, st)
	if err != nil {
		return err
	}
	r.lost = ""
	if role := has.missing(); role >= 0 && step > 0 {
		r.lost = r.numbered(role).String()
		if !r.resumable {
			return lostRole{r.lost, step}
		}
	}
	holds := make([]int, c.Size())
	for rank := range holds {
		holds[rank] = slices.Index(has.of(rank), heldInModel)
	}
	r.assignment = assignRoles(r.parts, r.stages, holds, c.World().Hosts, r.second)
	rolledBack := has.missing() >= 0
	if rolledBack {
		st.ready = false
		clear(r.copies)
		// The barrier ensures that no rank goes back to an older state while another rank still has the current
		// one.
		if err := c.Barrier(); err != nil {
			return err
		}
	}
	if role := r.assignment.byRank[c.Rank()].role; !st.ready || role != r.role {
		if err := r.take(st, role); err != nil {
			return err
		}
	}
	if err := r.list(c, st); err != nil {
		return err
	}
	if r.groups, err = newMeshGroups(c, r); err != nil {
		return err
	}
	if rolledBack {
		if err := r.begin(c, st, first); err != nil {
			return err
		}
	}
	return r.spread(c, st)
}

// advance brings the counters and tensors that all model-parallel ranks share to the latest step. A rank that has
// that step's summed gradients, but was interrupted before it could apply them, applies them now. It is collective.
func (r *roles) advance(c *collective.Comm, st *State, all []syncStatus, step int) error {
	abreast := st.ready && st.step == step
	lead := []int64{math.MinInt64} // elects the lowest rank that has completed the latest validation
	if abreast {
		st.after.stage = agreedStage(all, step)
		lead[0] = int64(c.Size() - c.Rank())
		if !st.record.pending() {
			lead[0] += 1 << 32
		}
	}
	if err := c.AllReduce(kernels.Of(lead), kernels.Max); err != nil {
		return err
	}
	behind, led := st.ready && st.step == step-1 && len(r.pending) > 0, abreast && st.after.led
	if err := r.adopt(c, st, c.Size()-int(int32(lead[0])), abreast); err != nil {
		return err
	}
	st.ready, st.after.led = abreast || behind, led
	if behind {
		if err := r.rollForward(st); err != nil {
			return err
		}
	}
	if st.ready && st.best != nil && st.record.counts[bestStep] == int64(step) {
		return st.keepBest() // this rank may have missed the validation results
	}
	return nil
}

// adopt broadcasts root's counters and the tensors that all model-parallel ranks share, and applies them
// atomically. An up-to-date rank (abreast is set) keeps its own State.Extra, as it does without model parallelism.
// It is collective.
func (r *roles) adopt(c *collective.Comm, st *State, root int, abreast bool) error {
	counts, last, common := st.counts(), r.last, st.common()
	var data []byte
	for _, t := range common {
		data = append(data, t.Data.Bytes...)
	}
	for _, v := range []kernels.Vector{kernels.Of(counts), kernels.Of(last[:]), kernels.Of(data)} {
		if err := c.Broadcast(v, root); err != nil {
			return err
		}
	}
	kept, err := st.kept.broadcast(c, root, int(counts[len(counts)-1]))
	if err != nil {
		return fmt.Errorf("Session.Keep data: %w", err)
	}
	for i, t := range common {
		if !abreast || i >= len(st.Extra) {
			copy(t.Data.Bytes, data)
		}
		data = data[len(t.Data.Bytes):]
	}
	st.kept, r.last = kept, last
	st.takeCounts(counts)
	return nil
}

// begin initializes the state from a checkpoint, or else from the first replica's initial values. It is collective.
func (r *roles) begin(c *collective.Comm, st *State, first func() error) error {
	st.step, st.position, st.after, st.scores, st.kept = 0, input.Position{}, lastStepInfo{}, nil, nil
	for _, t := range st.validated {
		clear(t.Data.Bytes)
	}
	for i, t := range st.Extra {
		copy(t.Data.Bytes, r.extra[i])
	}
	if err := first(); err != nil {
		return err
	}
	resumed := st.ready
	if err := r.adopt(c, st, 0, resumed); err != nil || resumed || r.groups.replica != 0 {
		return err
	}
	if err := r.groups.align(st.model); err != nil {
		return err
	}
	st.ready = true
	return nil
}

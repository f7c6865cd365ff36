package worker

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/worker/internal/input"
	"github.com/gorun-ml/gorun/worker/internal/mesh"
	"github.com/gorun-ml/gorun/worker/internal/protocol"
	"github.com/gorun-ml/gorun/worker/internal/shardstore"
	"github.com/gorun-ml/gorun/worker/internal/transfer"
)

// A rankStatus describes the training state that a rank has.
type rankStatus struct {
	Ready      bool // it has the state after Step steps, or its shards of that state
	Pending    bool // it also has the summed gradients of the next step, and so can roll forward
	Spent      bool // its model no longer has initial values
	Cached     bool // it has all weights, although the optimizer is sharded
	Validating bool // the validation after Step is due and not done
	Led        bool // see lastStepInfo
	Step       int64
	Stage      protocol.Stage
	Coordinate int64  // of its model, or mesh.None
	Layout     uint64 // digest of State.layout
	Position   [input.PositionWords]int64
}

// A census holds every rank's report of the training state that it has, gathered when the ranks start or recover.
// All recovery decisions depend only on the census, so every rank makes the same decisions.
type census struct {
	status []rankStatus
	shards mesh.Inventory // what each rank holds, at whatever step
	leader int            // the rank whose progress the others adopt
}

// status returns the description of this rank's training state that it sends to the other ranks for recovery.
// layout is the text that lists its tensors and settings (see State.layout).
func (st *State) status(layout string) rankStatus {
	s := rankStatus{
		Ready: st.ready, Pending: st.ready && st.pending.summed, Cached: st.cached, Validating: st.record.pending(), Led: st.after.led,
		Step: int64(st.step), Stage: st.after.stage, Coordinate: mesh.None, Layout: digest(layout), Position: [input.PositionWords]int64(st.position.Words()),
	}
	s.Spent = st.torn || st.ready && st.step > 0 || s.Pending || st.store != nil && st.store.Released()
	if st.ready && st.store != nil {
		s.Coordinate = int64(st.store.Coordinate)
	}
	return s
}

// takeCensus all-gathers a description of each rank's training state, from which recovery is planned. It fails if
// the ranks' tensors or settings differ. It is collective.
func (r *recovery) takeCensus() (*census, error) {
	st := r.st
	st.boundNodes() // updates the bound nodes, since they may be sent to other ranks
	if st.ready && st.store != nil {
		st.store.CopyBound()
	}
	layout := st.layout() + r.p.guardLayout()
	if st.SkipDataCheck {
		layout += "SkipDataCheck set\n"
	}
	status, err := transfer.AllGather(r.comm, st.status(layout))
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(status, func(o rankStatus) bool { return o.Layout != status[0].Layout }) {
		return nil, explainLayouts(r.comm, layout)
	}
	c := newCensus(status)
	if !st.sharded() {
		return c, nil
	}
	kinds, kindOf, err := shardstore.Exchange(r.comm, st.store.Keys())
	for peer, kind := range kindOf {
		c.shards[peer] = kinds[kind]
	}
	return c, err
}

// newCensus builds a census from the ranks' statuses, assuming that the training state is replicated, not sharded.
// It also chooses the leader, the rank whose progress the others adopt. That is the rank that has applied the most
// steps. Ties go to a rank with no validation pending, and then to the lowest rank.
func newCensus(status []rankStatus) *census {
	c := &census{status: status, shards: slices.Repeat(mesh.Inventory{{mesh.ReplicaKey(0)}}, len(status))}
	for r, s := range status {
		best := status[c.leader]
		if s.Ready && (!best.Ready || s.Step > best.Step || s.Step == best.Step && best.Validating && !s.Validating) {
			c.leader = r
		}
	}
	return c
}

// ready reports whether any rank has training state.
func (c *census) ready() bool { return c.status[c.leader].Ready }

// step returns the number of steps after which the job resumes.
func (c *census) step() int { return int(c.status[c.leader].Step) }

// current reports whether a rank's training state is up to date: it has applied every step up to the one that the
// job resumes from.
func (c *census) current(rank int) bool {
	return c.status[rank].Ready && int(c.status[rank].Step) == c.step()
}

// rollsForward reports whether a rank is exactly one step behind the step that the job resumes from, and already
// has that step's summed gradients. Such a rank can catch up without data from other ranks.
func (c *census) rollsForward(rank int) bool {
	return c.status[rank].Pending && int(c.status[rank].Step)+1 == c.step()
}

// inventory returns, for each rank, the shards of the training state that recovery can use. It leaves out the
// shards of a rank that is behind, unless that rank can apply the missing step by itself (see rollsForward).
func (c *census) inventory() mesh.Inventory {
	has := make(mesh.Inventory, len(c.status))
	for r := range has {
		if c.current(r) || c.rollsForward(r) {
			has[r] = c.shards[r]
		}
	}
	return has
}

// followers returns the ranks that must adopt the training progress of the most advanced rank, c.leader. They have
// no state, have applied fewer steps, or have not finished a validation that the leader has finished.
func (c *census) followers() []int {
	return slices.DeleteFunc(allRanks(len(c.status)), func(r int) bool {
		return c.current(r) && (!c.status[r].Validating || c.status[c.leader].Validating)
	})
}

// find returns the lowest rank for which f is true, or -1.
func (c *census) find(f func(rank int) bool) int { return slices.IndexFunc(allRanks(len(c.status)), f) }

// stage returns the point within an iteration of the training loop from which all ranks resume. It is the point
// that rank 0 had reached before the membership change, because only that rank logs and saves. If that rank was
// lost, the rest of the loop body runs again.
func (c *census) stage() protocol.Stage {
	if r := c.find(func(r int) bool { return c.current(r) && c.status[r].Led }); r >= 0 {
		return c.status[r].Stage
	}
	return protocol.InBody
}

// explainLayouts returns the error for ranks whose tensors or settings differ. own is this rank's text description
// of them (see State.layout). The ranks exchange their descriptions, so that the error can name the first
// difference. It is collective.
func explainLayouts(c *collective.Comm, own string) error {
	layouts, of, err := shardstore.Exchange(c, []byte(own))
	if err != nil {
		return err
	}
	odd, reference := slices.IndexFunc(of, func(kind int) bool { return kind != of[0] }), 0
	if last := of[len(of)-1]; len(of) > 2 && last != of[0] && of[1] == last { // only rank 0 seems to differ
		odd, reference = 0, 1
	}
	a, b := firstDifference(string(layouts[of[odd]]), string(layouts[of[reference]]))
	return disagreement{odd, fmt.Errorf("rank %d has %s, rank %d has %s: start all ranks with the same program and flags", odd, a, reference, b)}
}

// firstDifference compares two texts line by line, and returns the first line that differs, as it appears in each.
func firstDifference(a, b string) (string, string) {
	x, y := strings.Split(a, "\n"), strings.Split(b, "\n")
	line := func(lines []string, i int) string {
		if i >= len(lines) || lines[i] == "" {
			return "nothing there"
		}
		return lines[i]
	}
	for i := range max(len(x), len(y)) {
		if line(x, i) != line(y, i) {
			return line(x, i), line(y, i)
		}
	}
	return "the same", "the same"
}

func digest(text string) uint64 {
	sum := sha256.Sum256([]byte(text))
	return binary.LittleEndian.Uint64(sum[:])
}

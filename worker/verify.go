package worker

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/worker/internal/mesh"
	"github.com/gorun-ml/gorun/worker/internal/shardstore"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
	"github.com/gorun-ml/gorun/worker/internal/transfer"
)

// maxRepairs is the number of times that a step is attempted if the ranks' states keep differing and must be
// repaired.
const maxRepairs = 3

// A replica is a rank's copy of the state that must be identical on its data-parallel peers: a model, the state of
// Session.Sum, or a Replicated snapshot.
type replica interface {
	// hash returns the hash for the control vector, after the given number of steps.
	hash(step int) int64
	// checksums returns the tensors, and a checksum of each.
	checksums() ([]Tensor, []int64)
	// triage returns the mismatches to repair from the majority, or an error that ends the session. It is collective.
	triage(v *verifier, found []mismatch) ([]mismatch, error)
	// repaired is called after at least one mismatch was repaired.
	repaired(v *verifier, fixed []mismatch) error
}

// A verifier finds and repairs ranks whose state has diverged.
type verifier struct {
	*rankGroup
	st       *State
	parallel *parallelism
	state    replica // nil if nothing is compared
}

// check compares the whole state of all ranks, and overwrites the minority's tensors with the majority's. It reports
// whether it has repaired anything. The state must be in host memory. It is collective.
func (v *verifier) check() (repaired bool, err error) {
	tensors, sums := v.state.checksums()
	defer v.waiting(false)
	found, err := v.findMismatches(tensors, sums)
	if err == nil {
		found, err = v.state.triage(v, found)
	}
	if err != nil || len(found) == 0 {
		return false, err
	}
	v.waiting(true)
	if err := v.replaceMinority(found, tensors); err != nil {
		return false, err
	}
	return true, v.state.repaired(v, found)
}

// A mismatch is a tensor that differs between ranks.
type mismatch struct {
	tensor int
	name   string  // set by verifier.findMismatches
	groups [][]int // ranks with equal values, largest group first
}

// from returns a rank whose copy of the tensor is the most common one, and reports whether a majority of the ranks
// has that copy.
func (s mismatch) from() (rank int, ok bool) {
	n := 0
	for _, g := range s.groups {
		n += len(g)
	}
	return s.groups[0][0], 2*len(s.groups[0]) > n
}

// odd returns the ranks whose copy of the tensor differs from the most common one.
func (s mismatch) odd() []int { return slices.Concat(s.groups[1:]...) }

// compare finds the tensors that differ. sums holds the checksums of rank 0's tensors, then rank 1's, and so on.
func compare(sums []int64, size int) []mismatch {
	var found []mismatch
	tensors := len(sums) / size
	for t := range tensors {
		var groups [][]int
		at := map[int64]int{}
		for r := range size {
			sum := sums[r*tensors+t]
			g, known := at[sum]
			if !known {
				g = len(groups)
				at[sum] = g
				groups = append(groups, nil)
			}
			groups[g] = append(groups[g], r)
		}
		if len(groups) > 1 {
			slices.SortStableFunc(groups, func(a, b []int) int { return len(b) - len(a) })
			found = append(found, mismatch{tensor: t, groups: groups})
		}
	}
	return found
}

// replaceMinority overwrites each mismatched tensor on the ranks in the minority with the majority's values. It is
// collective.
func (v *verifier) replaceMinority(found []mismatch, tensors []Tensor) error {
	for _, x := range found {
		if slices.Contains(x.odd(), v.rank) {
			v.st.ready, v.st.torn = false, true // in case the source rank is lost during the copy
		}
	}
	for _, x := range found {
		from, _ := x.from()
		if v.rank == from || slices.Contains(x.odd(), v.rank) {
			if err := shardstore.BroadcastAmong(v.comm, from, x.odd(), internalTensors(tensors[x.tensor:][:1]), v.progressed); err != nil {
				return fmt.Errorf("state %w", err)
			}
		}
	}
	v.st.ready, v.st.torn = true, false
	return nil
}

// peerGroups returns the groups of ranks that must have identical state. Each group consists of the data-parallel peers
// that hold the same tensor-parallel shard and pipeline stage.
func (v *verifier) peerGroups() [][]int {
	m := v.parallel.mesh
	if m == nil {
		return [][]int{allRanks(v.size)}
	}
	groups := make([][]int, m.Size())
	for rank, at := range m.Positions {
		if v.st.compared(m, rank) {
			groups[at.Coordinate] = append(groups[at.Coordinate], rank)
		}
	}
	return groups
}

// compared reports whether a rank's copy of the state must equal that of its data-parallel peers. The exception is
// a spare rank (one that belongs to no complete replica) if parameters or optimizer state are sharded, because it
// lacks the current weights.
func (st *State) compared(m *mesh.Mesh, rank int) bool {
	return !m.Spare(rank) || !st.store.Layout.Rule.Sharded()
}

// findMismatches compares checksums of all tensors between the ranks that must have identical state, and returns the
// tensors that differ, on all ranks. It is collective.
func (v *verifier) findMismatches(tensors []Tensor, own []int64) (found []mismatch, err error) {
	lengths, err := gatherAll(v.rankGroup, []int64{int64(len(own))}) // they differ between coordinates
	if err != nil {
		return nil, err
	}
	most := int(slices.Max(lengths))
	all, err := gatherAll(v.rankGroup, slices.Concat(own, make([]int64, most-len(own))))
	if err != nil {
		return nil, err
	}
	for _, ranks := range v.peerGroups() {
		var sums []int64
		for _, r := range ranks {
			sums = append(sums, all[r*most:][:most]...)
		}
		for _, x := range compare(sums, len(ranks)) {
			for _, g := range x.groups {
				for i := range g {
					g[i] = ranks[g[i]]
				}
			}
			if x.groups[0][0] == v.rank {
				x.name = tensors[x.tensor].Name
			}
			if x.name, err = transfer.Bytes(v.comm, x.groups[0][0], x.name); err != nil {
				return nil, err
			}
			found = append(found, x)
		}
	}
	return found, nil
}

// outvote resolves mismatches in tensors that the ranks of a host share, by a majority vote with one vote per host.
// It returns the mismatches in all other tensors to the caller.
//
// Hosts in the minority discard their state and receive a new copy in the next generation. They do not repair it in
// place, because such a repair could be left half done.
func (v *verifier) outvote(found []mismatch, tensors []Tensor) (others []mismatch, err error) {
	if v.st.host == nil {
		return found, nil
	}
	var lost []mismatch
	world := v.comm.World()
	hosts := world.ByHost()
	for _, x := range found {
		if !v.st.host.Shares(tensor.Tensor(tensors[x.tensor])) {
			others = append(others, x)
			continue
		}
		for i, g := range x.groups {
			x.groups[i] = slices.DeleteFunc(g, func(r int) bool { return hosts[world.Hosts[r]][0] != r })
		}
		x.groups = slices.DeleteFunc(x.groups, func(g []int) bool { return len(g) == 0 })
		slices.SortStableFunc(x.groups, func(a, b []int) int { return len(b) - len(a) })
		if _, ok := x.from(); !ok {
			return nil, v.undecided(x)
		}
		if len(x.groups) > 1 {
			lost = append(lost, x)
		}
	}
	if lost == nil {
		return others, nil
	}
	for _, x := range lost {
		if slices.Contains(x.odd(), hosts[world.Hosts[v.rank]][0]) {
			v.st.ready, v.st.torn = false, true
		}
	}
	return nil, restartError{fmt.Sprintf("before step %d, %s: that host copies the state from the other hosts; if this recurs, test its memory",
		v.st.step+1, v.difference(lost))}
}

// difference describes which ranks and tensors differed.
func (v *verifier) difference(found []mismatch) string {
	var names []string
	for _, r := range minorityRanks(found) {
		names = append(names, fmt.Sprintf("rank %d (host %s)", r, v.gen.Members[r].Host))
	}
	what := found[0].name
	if more := len(found) - 1; more > 0 {
		what += fmt.Sprintf(" and %d more tensors", more)
	}
	return strings.Join(names, ", ") + " had different values in " + what
}

// undecided returns the fatal error for a tensor that differs between ranks when no value has a majority.
func (v *verifier) undecided(x mismatch) error {
	var groups []string
	for _, g := range x.groups {
		var ranks []string
		for _, r := range g {
			ranks = append(ranks, strconv.Itoa(r))
		}
		groups = append(groups, strings.Join(ranks, ", "))
	}
	return diverged{disagreement{x.odd()[0], fmt.Errorf("before step %d, %s differs between ranks %s, and there is no majority: "+
		"test the memory of their hosts, and resume from a checkpoint",
		v.st.step+1, x.name, strings.Join(groups, " and "))}}
}

// minorityRanks returns the ranks that differ from the majority in any tensor, in ascending order.
func minorityRanks(found []mismatch) []int {
	var who []int
	for _, x := range found {
		who = append(who, x.odd()...)
	}
	slices.Sort(who)
	return slices.Compact(who)
}

package worker

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/gradsync"
	"github.com/gorun-ml/gorun/worker/internal/mesh"
	"github.com/gorun-ml/gorun/worker/internal/shardstore"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// maxRepairs is the number of times that a step is attempted if the ranks' states keep differing and must be
// repaired.
const maxRepairs = 3

// A stateVerifier detects ranks whose parameters or optimizer state have diverged, for example through a bit flip
// or a faulty CPU. In each step, all ranks hash the same slice of their state, and compare the hashes through the
// control vector. The slice advances from step to step:
//
//	step     0      1      2      3   |  4 …
//	state [ w1   |  w1 b1| w2    | velocity ]  with every = 4
//
// Each step therefore costs the same, and the whole state is compared once in each period of v.every steps.
// State.Extra is not compared, because it may legitimately differ between ranks. Programs without a model use a
// sumVerifier instead.
type stateVerifier struct {
	tensors []Tensor // parameters, then the optimizer's
	at      *gradsync.Placement
	bytes   int
	every   int
}

// newStateVerifier returns a verifier that compares st between ranks at the given interval in steps. It returns
// nil if verification is off or no two ranks hold the same state.
func newStateVerifier(st *State, every, size int) *stateVerifier {
	if every == 0 || size == 1 || size == st.coordinates() {
		return nil
	}
	own := renamed(extraPrefix, st.Extra)
	v := &stateVerifier{at: st.placement, every: every, tensors: slices.DeleteFunc(slices.Clone(st.all), func(t Tensor) bool {
		return slices.ContainsFunc(own, func(o Tensor) bool { return o.Name == t.Name })
	})}
	for _, t := range v.tensors {
		v.bytes += len(t.Data.Bytes)
	}
	return v
}

// hash returns the hash of the slice of the state that is checked in step.
func (v *stateVerifier) hash(step int) int64 {
	part := step % v.every
	lo, hi := v.bytes*part/v.every, v.bytes*(part+1)/v.every
	var sum uint32
	for _, t := range v.tensors {
		if hi <= 0 {
			break
		}
		n := len(t.Data.Bytes)
		if lo < n {
			v.at.DownloadRange(tensor.Tensor(t), max(lo, 0), min(hi, n))
			sum = kernels.CRC32C(sum, t.Data.Bytes[max(lo, 0):min(hi, n)])
		}
		lo, hi = lo-n, hi-n
	}
	return int64(sum)
}

// A mismatch is a tensor that differs between ranks.
type mismatch struct {
	tensor int
	name   string  // set by Session.splits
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
	var splits []mismatch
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
			splits = append(splits, mismatch{tensor: t, groups: groups})
		}
	}
	return splits
}

// repair compares the state of all ranks, and overwrites the minority's tensors with the majority's. It reads the
// state once. It is collective.
func (s *Session) repair() (mended bool, err error) {
	v := s.verifier
	if err := s.st.placement.MoveToHost(); err != nil { // repairs happen in host memory
		return false, err
	}
	defer func() { // the step is then recomputed on the device
		if err == nil {
			err = s.st.placement.MoveToDevice()
		}
	}()
	s.p.doing.Set(steptime.Waits)
	defer s.p.doing.Set(steptime.Works)
	splits, err := s.splits()
	if err == nil {
		splits, err = s.outvote(splits)
	}
	if err != nil {
		return false, err
	}
	for _, x := range splits {
		if _, ok := x.from(); !ok {
			return false, s.undecided(x)
		}
	}
	if err := s.replaceMinority(splits, v.tensors); err != nil {
		return false, err
	}
	if len(splits) > 0 {
		s.Log("warning: before step %d, %s: repaired from the other ranks; if this recurs, test that host's memory", s.st.step+1, s.difference(splits))
	}
	return len(splits) > 0, nil
}

// replaceMinority overwrites each mismatched tensor on the ranks in the minority with the majority's values. It is
// collective.
func (s *Session) replaceMinority(splits []mismatch, tensors []Tensor) error {
	for _, x := range splits {
		if slices.Contains(x.odd(), s.rank) {
			s.st.ready, s.st.torn = false, true // in case the source rank is lost during the copy
		}
	}
	for _, x := range splits {
		from, _ := x.from()
		if s.rank == from || slices.Contains(x.odd(), s.rank) {
			if err := shardstore.BroadcastAmong(s.comm, from, x.odd(), internalTensors(tensors[x.tensor:][:1]), s.progressed); err != nil {
				return fmt.Errorf("state %w", err)
			}
		}
	}
	s.st.ready, s.st.torn = true, false
	return nil
}

// alike returns the groups of ranks that must have identical state. Each group consists of the data-parallel peers
// that hold the same tensor-parallel shard and pipeline stage.
func (s *Session) alike() [][]int {
	m := s.parallel.mesh
	if m == nil {
		return [][]int{allRanks(s.size)}
	}
	groups := make([][]int, m.Size())
	for rank, at := range m.Positions {
		if s.st.compared(m, rank) {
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

// splits compares checksums of all tensors between the ranks that must have identical state, and returns the
// tensors that differ, on all ranks. It is collective.
func (s *Session) splits() (splits []mismatch, err error) {
	lengths := []int64{int64(len(s.verifier.tensors))} // they differ between coordinates
	if err := s.comm.AllReduce(kernels.Of(lengths), kernels.Max); err != nil {
		return nil, err
	}
	most := int(lengths[0])
	own, all := make([]int64, most), make([]int64, most*s.size)
	for i, t := range s.verifier.tensors {
		own[i] = int64(kernels.CRC32C(0, t.Data.Bytes))
	}
	if err := s.comm.AllGather(kernels.Of(all), kernels.Of(own)); err != nil {
		return nil, err
	}
	for _, ranks := range s.alike() {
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
			if x.groups[0][0] == s.rank {
				x.name = s.verifier.tensors[x.tensor].Name
			}
			if x.name, err = broadcastText(s.comm, x.name, x.groups[0][0]); err != nil {
				return nil, err
			}
			splits = append(splits, x)
		}
	}
	return splits, nil
}

// outvote resolves mismatches in tensors that the ranks of a host share, by a majority vote with one vote per host.
// It returns the mismatches in all other tensors to the caller.
//
// Hosts in the minority discard their state and receive a new copy in the next generation. They do not repair it in
// place, because such a repair could be left half done.
func (s *Session) outvote(splits []mismatch) (others []mismatch, err error) {
	if s.st.host == nil {
		return splits, nil
	}
	var lost []mismatch
	world := s.comm.World()
	hosts := world.ByHost()
	for _, x := range splits {
		if !s.st.host.Shares(tensor.Tensor(s.verifier.tensors[x.tensor])) {
			others = append(others, x)
			continue
		}
		for i, g := range x.groups {
			x.groups[i] = slices.DeleteFunc(g, func(r int) bool { return hosts[world.Hosts[r]][0] != r })
		}
		x.groups = slices.DeleteFunc(x.groups, func(g []int) bool { return len(g) == 0 })
		slices.SortStableFunc(x.groups, func(a, b []int) int { return len(b) - len(a) })
		if _, ok := x.from(); !ok {
			return nil, s.undecided(x)
		}
		if len(x.groups) > 1 {
			lost = append(lost, x)
		}
	}
	if lost == nil {
		return others, nil
	}
	for _, x := range lost {
		if slices.Contains(x.odd(), hosts[world.Hosts[s.rank]][0]) {
			s.st.ready, s.st.torn = false, true
		}
	}
	return nil, restartError{fmt.Sprintf("before step %d, %s: that host copies the state from the other hosts; if this recurs, test its memory",
		s.st.step+1, s.difference(lost))}
}

// difference describes which ranks and tensors differed.
func (s *Session) difference(splits []mismatch) string {
	var who []int
	for _, x := range splits {
		who = append(who, x.odd()...)
	}
	slices.Sort(who)
	who = slices.Compact(who)
	var names []string
	for _, r := range who {
		names = append(names, fmt.Sprintf("rank %d (host %s)", r, s.gen.Members[r].Host))
	}
	what := splits[0].name
	if more := len(splits) - 1; more > 0 {
		what += fmt.Sprintf(" and %d more tensors", more)
	}
	return strings.Join(names, ", ") + " had different values in " + what
}

// undecided returns the fatal error for a tensor that differs between ranks when no value has a majority.
func (s *Session) undecided(x mismatch) error {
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
		s.st.step+1, x.name, strings.Join(groups, " and "))}}
}

package worker

import (
	"fmt"
	"runtime"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/protocol"
	"golang.org/x/sys/cpu"
)

// fullChecks is the number of Session.Sum steps in which the ranks compare their whole state instead of one slice.
// These checks run at the start of a generation and after a repair. They detect state that a new rank did not
// receive.
const fullChecks = 3

// A sumVerifier compares State.Extra and the Session.Keep data between the ranks of a program that uses
// Session.Sum.
//
// Like stateVerifier, it hashes a different slice of the state in each step. The ranks compare the hash in the next
// step's control vector. Only tensors that the program's apply callback writes must be identical on all ranks,
// because a program may use other tensors of Extra for per-rank values. To find out which are written, it hashes
// both before and after that callback.
type sumVerifier struct {
	every    int
	full     int   // remaining steps that compare the whole state
	hash     int64 // hash of the last step's slice
	repaired bool  // a rank's tensors were replaced in this generation

	// These have an entry per tensor of Extra, and a last one for all kept data.
	before, after []int64
	written       []bool // apply has changed the tensor on this rank
	ignored       []bool // the tensor may differ, and a warning was logged
}

// beginVerifyingSums sets up the sumVerifier for a new generation. The verifier stays nil if there is nothing to
// compare.
func (s *Session) beginVerifyingSums() {
	st := s.st
	if st.Model != nil || st.Foreign != nil || s.size == 1 || s.p.guards.VerifyEvery == 0 {
		return
	}
	n := len(st.all) + 1
	if st.written == nil {
		st.written = make([]bool, n)
		st.written[n-1] = true // only apply may call Keep
	}
	s.sumVerifier = &sumVerifier{
		every: s.p.guards.VerifyEvery, full: fullChecks,
		before: make([]int64, n), after: make([]int64, n), written: st.written, ignored: make([]bool, n),
	}
}

// hashParts divides each tensor into parts slices, and stores the hash of the slice with index part in hashes.
func (v *sumVerifier) hashParts(hashes []int64, st *State, part, parts int) {
	hash := func(seed uint32, data []byte) int64 {
		return int64(kernels.CRC32C(seed, data[len(data)*part/parts:len(data)*(part+1)/parts]))
	}
	clear(hashes)
	for i, t := range st.all {
		if !v.ignored[i] {
			hashes[i] = hash(0, t.Data.Bytes)
		}
	}
	last := len(st.all)
	for _, e := range st.kept {
		if e.data != nil && !v.ignored[last] {
			hashes[last] += hash(uint32(len(e.data)), e.data) // a sum, because the entries' order does not matter
		}
	}
}

// watch calls apply, the program's callback for a step of Session.Sum, and hashes the state before and after the
// call to learn which tensors it writes.
func (v *sumVerifier) watch(st *State, do protocol.Actions, apply func() Progress) Progress {
	if v == nil {
		return apply()
	}
	if do.Repair || do.Next == protocol.Stop {
		v.full = max(v.full, 1)
	}
	part, parts := st.step%v.every, v.every
	if v.full > 0 {
		part, parts = 0, 1
	}
	v.hashParts(v.before, st, part, parts)
	progress := apply()
	v.hashParts(v.after, st, part, parts)
	v.hash = 0
	for i, hash := range v.after {
		v.written[i] = v.written[i] || hash != v.before[i]
		v.hash = v.hash*31 + hash
	}
	return progress
}

// verifySum compares the whole state after a step of Sum, if that is due. It is collective.
func (s *Session) verifySum() error {
	v := s.sumVerifier
	if v == nil || v.full == 0 {
		return nil
	}
	v.full, v.hash = v.full-1, 0
	return s.compareSums(!v.repaired)
}

// verifyLastSum compares the program's final state between ranks. A difference is always an error, because the
// program has already used that state. It is collective.
func (s *Session) verifyLastSum() error {
	v := s.sumVerifier
	if v == nil || s.st.step == 0 {
		return nil
	}
	v.hashParts(v.after, s.st, 0, 1)
	return s.compareSums(false)
}

// compareSums compares the ranks' hashes of the whole state. Ranks in the minority receive the majority's tensors.
// The job then continues if mayContinue is set. Otherwise it fails, but its repaired state can be saved. It is
// collective.
func (s *Session) compareSums(mayContinue bool) error {
	v := s.sumVerifier
	splits, err := s.sumSplits()
	if len(splits) == 0 {
		return err
	}
	first := splits[0]
	failure := disagreement{first.odd()[0], fmt.Errorf(
		"ranks have diverged: %s; the usual cause is state that is not in State.Extra, such as a solver's moments, "+
			"which a restarted rank lacks: add it to Extra, or use package dist (docs/guides/porting.md)", s.describeSplit(first))}
	var odd []int
	for _, x := range splits {
		// Kept data cannot be replaced, because the program has its own references to it.
		if _, ok := x.from(); !ok || x.tensor == len(s.st.all) {
			return diverged{failure}
		}
		odd = append(odd, x.odd()...)
	}
	if err := s.replaceMinority(splits, s.st.all); err != nil {
		return err
	}
	if !mayContinue {
		return failure
	}
	v.repaired, v.full = true, fullChecks
	slices.Sort(odd)
	s.Log("warning: %s; %s got the values of the majority", s.describeSplit(first), listRanks(slices.Compact(odd)))
	return nil
}

// sumSplits returns the tensors of a Session.Sum program that must be identical on all ranks but differ. Some
// tensors are allowed to differ. If one of those does, sumSplits logs a warning and ignores it from then on. It is
// collective.
func (s *Session) sumSplits() (wrong []mismatch, err error) {
	v := s.sumVerifier
	own := append(slices.Clone(v.after), cpuKind())
	for _, written := range v.written {
		own = append(own, 0)
		if written {
			own[len(own)-1] = 1
		}
	}
	all, err := gatherAll(s, own)
	if err != nil {
		return nil, err
	}
	n := len(v.after)
	var hashes, cpus []int64
	for rank := range slices.Chunk(all, len(own)) {
		hashes, cpus = append(hashes, rank[:n]...), append(cpus, rank[n])
		for i, written := range rank[n+1:] {
			v.written[i] = v.written[i] || written == 1
		}
	}
	for _, x := range compare(hashes, s.size) {
		switch {
		case !v.written[x.tensor]:
			s.Log("warning: %s; checkpoints and restarted ranks get only one version of it", s.describeSplit(x))
		case followsCPUs(x, cpus):
			s.Log("warning: %s; these ranks have different CPUs, which may round differently", s.describeSplit(x))
		default:
			wrong = append(wrong, x)
			continue
		}
		v.ignored[x.tensor] = true
	}
	return wrong, nil
}

// followsCPUs reports whether a tensor differs only between ranks with different kinds of CPU, so that rounding may
// explain the mismatch x.
func followsCPUs(x mismatch, cpus []int64) bool {
	groupOf := map[int64]int{}
	for group, ranks := range x.groups {
		for _, rank := range ranks {
			if other, seen := groupOf[cpus[rank]]; seen && other != group {
				return false
			}
			groupOf[cpus[rank]] = group
		}
	}
	return true
}

// cpuKind returns a value that is equal for CPUs that produce bit-identical floating-point results.
func cpuKind() int64 {
	return int64(digest(fmt.Sprint(runtime.GOARCH, cpu.X86.HasFMA, cpu.X86.HasAVX2, cpu.X86.HasAVX512F)))
}

func (s *Session) describeSplit(x mismatch) string {
	name := "the data of Session.Keep"
	if x.tensor < len(s.st.all) {
		name = s.st.all[x.tensor].Name
	}
	return fmt.Sprintf("after step %d, %s differs between %s and %s", s.st.step, name, listRanks(x.groups[0]), listRanks(x.odd()))
}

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

// A sumReplica compares State.Extra and the Session.Keep data between the ranks of a program that uses
// Session.Sum.
//
// Like modelReplica, it hashes a different slice of the state in each step. The ranks compare the hash in the next
// step's control vector. Only tensors that the program's apply callback writes must be identical on all ranks,
// because a program may use other tensors of Extra for per-rank values. To find out which are written, it hashes
// both before and after that callback.
type sumReplica struct {
	st     *State
	every  int
	full   int   // remaining steps that compare the whole state
	last   int64 // hash of the last step's slice
	strict bool  // a repair fails the job: it is the generation's second, or the program has finished

	// These have an entry per tensor of Extra, and a last one for all kept data.
	before, after []int64
	written       []bool // apply has changed the tensor on this rank
	ignored       []bool // the tensor may differ, and a warning was logged
}

// newSumReplica returns the sumReplica for a new generation, or nil if there is nothing to compare.
func newSumReplica(st *State, every, size int) *sumReplica {
	if st.Model != nil || st.Foreign != nil || size == 1 || every == 0 {
		return nil
	}
	n := len(st.all) + 1
	if st.written == nil {
		st.written = make([]bool, n)
		st.written[n-1] = true // only apply may call Keep
	}
	return &sumReplica{
		st: st, every: every, full: fullChecks,
		before: make([]int64, n), after: make([]int64, n), written: st.written, ignored: make([]bool, n),
	}
}

// hashParts divides each tensor into parts slices, and stores the hash of the slice with index part in hashes.
func (r *sumReplica) hashParts(hashes []int64, part, parts int) {
	hash := func(seed uint32, data []byte) int64 {
		return int64(kernels.CRC32C(seed, data[len(data)*part/parts:len(data)*(part+1)/parts]))
	}
	clear(hashes)
	for i, t := range r.st.all {
		if !r.ignored[i] {
			hashes[i] = hash(0, t.Data.Bytes)
		}
	}
	last := len(r.st.all)
	for _, e := range r.st.kept {
		if e.data != nil && !r.ignored[last] {
			hashes[last] += hash(uint32(len(e.data)), e.data) // a sum, because the entries' order does not matter
		}
	}
}

// watch calls apply, the program's callback for a step of Session.Sum, and hashes the state before and after the
// call to learn which tensors it writes.
func (r *sumReplica) watch(do protocol.Actions, apply func() Progress) Progress {
	if r == nil {
		return apply()
	}
	if do.Repair || do.Next == protocol.Stop {
		r.full = max(r.full, 1)
	}
	part, parts := r.st.step%r.every, r.every
	if r.full > 0 {
		part, parts = 0, 1
	}
	r.hashParts(r.before, part, parts)
	progress := apply()
	r.hashParts(r.after, part, parts)
	r.last = 0
	for i, hash := range r.after {
		r.written[i] = r.written[i] || hash != r.before[i]
		r.last = r.last*31 + hash
	}
	return progress
}

// triage returns the tensors of a Session.Sum program that must be identical on all ranks but differ. Some
// tensors are allowed to differ. If one of those does, triage logs a warning and ignores it from then on. It is
// collective.
func (r *sumReplica) triage(v *verifier, found []mismatch) (wrong []mismatch, err error) {
	own := []int64{cpuKind()}
	for _, written := range r.written {
		own = append(own, 0)
		if written {
			own[len(own)-1] = 1
		}
	}
	all, err := gatherAll(v.rankGroup, own)
	if err != nil {
		return nil, err
	}
	var cpus []int64
	for rank := range slices.Chunk(all, len(own)) {
		cpus = append(cpus, rank[0])
		for i, written := range rank[1:] {
			r.written[i] = r.written[i] || written == 1
		}
	}
	for _, x := range found {
		switch {
		case !r.written[x.tensor]:
			v.log("warning: %s; checkpoints and restarted ranks get only one version of it", r.describe(x))
		case followsCPUs(x, cpus):
			v.log("warning: %s; these ranks have different CPUs, which may round differently", r.describe(x))
		default:
			wrong = append(wrong, x)
			continue
		}
		r.ignored[x.tensor] = true
	}
	for _, x := range wrong {
		// Kept data cannot be replaced, because the program has its own references to it.
		if _, ok := x.from(); !ok || x.tensor == len(r.st.all) {
			return nil, diverged{r.failure(wrong[0])}
		}
	}
	return wrong, nil
}

// repaired lets the job continue once. Otherwise the job fails, but its repaired state can be saved.
func (r *sumReplica) repaired(v *verifier, fixed []mismatch) error {
	if r.strict {
		return r.failure(fixed[0])
	}
	r.strict, r.full = true, fullChecks
	v.log("warning: %s; %s got the values of the majority", r.describe(fixed[0]), listRanks(minorityRanks(fixed)))
	return nil
}

func (r *sumReplica) hash(int) int64 { return r.last }

func (r *sumReplica) checksums() ([]Tensor, []int64) {
	return append(slices.Clip(r.st.all), Tensor{Name: "the data of Session.Keep"}), r.after
}

// checkIfDue compares the whole state after a step of Sum, if that is due. It is collective.
func (r *sumReplica) checkIfDue(v *verifier) (err error) {
	if r != nil && r.full > 0 {
		r.full, r.last = r.full-1, 0
		_, err = v.check()
	}
	return err
}

// checkFinal compares the program's final state. A difference is always an error, because the program has already
// used that state. It is collective.
func (r *sumReplica) checkFinal(v *verifier) (err error) {
	if r != nil && r.st.step > 0 {
		r.hashParts(r.after, 0, 1)
		r.strict = true
		_, err = v.check()
	}
	return err
}

func (r *sumReplica) failure(x mismatch) disagreement {
	return disagreement{x.odd()[0], fmt.Errorf(
		"ranks have diverged: %s; the usual cause is state that is not in State.Extra, such as a solver's moments, "+
			"which a restarted rank lacks: add it to Extra, or use package dist (docs/guides/porting.md)", r.describe(x))}
}

func (r *sumReplica) describe(x mismatch) string {
	return fmt.Sprintf("after step %d, %s differs between %s and %s", r.st.step, x.name, listRanks(x.groups[0]), listRanks(x.odd()))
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

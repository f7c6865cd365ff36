package dist

import (
	"context"
	"fmt"
	"time"

	"github.com/gorun-ml/gorun/kernels"
)

// outsideLoopGrace is how long a rank may work outside a loop over Batches, for example to evaluate the model,
// before the --stall timeout starts to apply to it.
const outsideLoopGrace = time.Hour

// IDs for the points in the user's program at which the ranks synchronize and check that all have reached the same
// point (see Job.meet). The Step call of solver i has the ID callSolver + i.
const (
	callBegin = iota
	callEnd
	callLeave
	callClose
	callLoss
	callSolver
)

func callName(call int64) string {
	if call >= callSolver {
		return fmt.Sprintf("calls Step of solver %d", call-callSolver+1)
	}
	return [...]string{"starts a loop", "ends the loop's body", "leaves the loop", "calls job.Close", "calls job.Loss"}[call]
}

// signal holds the values that a rank sends to the others before each collective (see Job.meet). Among them is the
// call that the rank has reached. If only some ranks take a branch, their calls differ, and the job fails with a
// clear error.
type signal struct {
	call      int64
	notFinite int    // 1 + the index of the first gradient that is not finite, or 0
	hash      uint32 // of the gradients, in the first step only
}

// signals is the result of combining all ranks' signal values. It identifies a non-finite gradient and its rank, if
// there is one, and tells whether all ranks have the same gradient hash.
type signals struct {
	notFinite, notFiniteRank int
	sameHash                 bool
}

// Indices into the vector that Job.meet all-reduces with max. Entries that need a minimum are stored negated.
const (
	highestCall = iota
	lowestCall
	anyLeaves
	highestNotFinite
	highestHash
	lowestHash
	entries
)

// meet is a barrier that also checks that all ranks have reached the same call, such as Solver.Step or Job.Loss. It
// is collective.
//
// If this rank leaves the loop or closes the job while other ranks continue, meet sets j.abandoned and returns no
// error. The user's program is then probably returning an error of its own, which is more useful to report than the
// mismatch.
func (j *Job) meet(s session, own signal) (signals, error) {
	tagged := func(value int64) int64 { return value<<32 | int64(s.Rank()) } // identifies the rank that holds the maximum
	leaves := own.call == callLeave || own.call == callClose
	all := [entries]int64{
		highestCall: tagged(own.call), lowestCall: -tagged(own.call),
		highestNotFinite: tagged(int64(own.notFinite)),
		highestHash:      int64(own.hash), lowestHash: -int64(own.hash),
	}
	if leaves {
		all[anyLeaves] = 1
	}
	if err := s.Comm().AllReduce(kernels.Of(all[:]), kernels.Max); err != nil {
		return signals{}, err
	}
	high, low, bad := all[highestCall], -all[lowestCall], all[highestNotFinite]
	if high>>32 == low>>32 {
		return signals{int(bad >> 32), int(uint32(bad)), all[highestHash] == -all[lowestHash]}, nil
	}
	const branch = "branch on Batch.Step or on the result of job.Loss, not on the rank or on its own batch"
	advice := "all ranks must make the same calls, so " + branch
	if all[anyLeaves] != 0 {
		advice = "look for an error in the output of the first of these ranks; to stop early, " + branch
	}
	if low>>32 == callLeave || low>>32 == callClose {
		high, low = low, high // the rank that leaves comes first
	}
	err := disagreement{fmt.Errorf("after step %d, rank %d %s while rank %d %s: %s",
		s.StepsDone(), uint32(high), callName(high>>32), uint32(low), callName(low>>32), advice)}
	switch {
	case leaves:
		j.abandoned = err
		return signals{}, nil
	case all[anyLeaves] != 0: // that rank exits and is replaced, or reports err
		<-s.ctx.Done()
		return signals{}, context.Cause(s.ctx)
	}
	return signals{}, err
}

// meetOutside is the barrier Job.meet for calls before or after a loop over Batches. A rank that keeps the others
// waiting counts as stalled only after outsideLoopGrace.
func (j *Job) meetOutside(s session, call int64) error {
	impatient := time.AfterFunc(outsideLoopGrace, func() { s.Waiting(true) })
	defer s.Waiting(false)
	defer impatient.Stop()
	_, err := j.meet(s, signal{call: call})
	return err
}

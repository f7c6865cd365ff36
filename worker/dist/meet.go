package dist

import (
	"context"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/gorun-ml/gorun/kernels"
)

// outsideLoopGrace is how long a rank may work outside a loop over Batches, for example to evaluate the model,
// before the --stall timeout starts to apply to it.
const outsideLoopGrace = time.Hour

const sameBranches = "branch only on Batch.Step, Batch.Epoch, variables of job.Keep, and results of job.Loss, job.Mean and job.Broadcast"

// call is a point in the user's program at which the ranks communicate.
type call struct {
	Kind callKind `json:"kind"`
	Name string   `json:"name,omitempty"` // the name of a mean, or the type of a broadcast
}

// callKind says which function a call is. Checkpoints store these values.
type callKind int64

const (
	callBegin callKind = iota
	callEnd
	callLeave
	callClose
	callLoss
	callMean
	callBroadcast
	callSolver // plus the solver's index
)

func (c call) String() string {
	if c.Kind >= callSolver {
		return fmt.Sprintf("calls Step of solver %d", c.Kind-callSolver+1)
	}
	text := [...]string{
		"starts a loop", "ends the loop's body", "leaves the loop", "calls job.Close", "calls job.Loss", "calls job.Mean", "calls job.Broadcast",
	}[c.Kind]
	if c.Name != "" {
		text += fmt.Sprintf(" for %q", c.Name)
	}
	return text
}

func (c call) leaves() bool { return c.Kind == callLeave || c.Kind == callClose }

// signal holds the values that a rank sends to the others before each collective (see Job.meet).
type signal struct {
	call      call
	notFinite int    // 1 + the index of the first gradient that is not finite, or 0
	hash      uint32 // of the batch's data; 0 if it is not compared
	flags     flags
}

// flags holds conditions that all ranks must act on if they apply to any rank.
type flags [8]bool

const (
	flagLeaves    = iota // the rank leaves the loop or closes the job
	flagMetrics          // rank 0 has metrics to forward
	flagGradients        // the rank has unapplied gradients
	flagTrial            // the rank's data is due for a comparison
	flagUnguarded        // rank 0 has replayed its work without asking Job.Replaying
	flagWeights          // the rank has computed its gradients with other weights than the job's
	flagMachine          // a compiled machine has computed the gradients
	flagUnsent           // the gradients are not those that the rank has sent during the backward pass
)

// signals is the result of combining all ranks' signals.
type signals struct {
	notFinite, notFiniteRank int
	sameHash                 bool
	flags                    flags
}

// Indices into the vector that Job.meet all-reduces with max. Entries that need a minimum are stored negated.
const (
	highestCall = iota
	lowestCall
	highestName
	lowestName
	highestNotFinite
	highestHash
	lowestHash
	firstFlag
)

type signalVector [firstFlag + len(flags{})]int64

// meet is a barrier that also checks that all ranks have reached the same call, such as Solver.Step or Job.Loss. It
// is collective.
//
// If this rank leaves the loop or closes the job while other ranks continue, meet sets j.abandoned and returns no
// error. The user's program is then probably returning an error of its own, which is more useful to report than the
// mismatch.
func (j *Job) meet(s session, own signal) (signals, error) {
	defer j.stopWaiting(s, time.Now(), j.startWaiting(s))
	tagged := func(value int64) int64 { return value<<32 | int64(j.rank) } // identifies the rank that holds the maximum
	kind, name := tagged(int64(own.call.Kind)), int64(crc32.ChecksumIEEE([]byte(own.call.Name)))
	all := &s.operands.signals
	*all = signalVector{
		highestCall: kind, lowestCall: -kind, highestName: name, lowestName: -name,
		highestNotFinite: tagged(int64(own.notFinite)),
		highestHash:      int64(own.hash), lowestHash: -int64(own.hash),
	}
	own.flags[flagLeaves], own.flags[flagMetrics] = own.call.leaves(), len(j.metrics) > 0
	own.flags[flagUnguarded], j.replayedAsRank0 = j.replayedAsRank0 && !j.guardsReplay, false
	for i, set := range own.flags {
		if set {
			all[firstFlag+i] = 1
		}
	}
	if err := s.comm.AllReduce(kernels.Of(all[:]), kernels.Max); err != nil {
		return signals{}, err
	}
	bad := all[highestNotFinite]
	combined := signals{notFinite: int(bad >> 32), notFiniteRank: int(uint32(bad)), sameHash: own.hash != 0 && all[highestHash] == -all[lowestHash]}
	for i := range combined.flags {
		combined.flags[i] = all[firstFlag+i] != 0
	}
	if combined.flags[flagUnguarded] {
		j.note("warning: rank 0 has repeated the code between earlier loops, with the newest weights: " +
			"if that code writes files other than with export.Save, guard it with !job.Replaying()")
		j.printNotes(s)
	}
	switch high, low := all[highestCall], -all[lowestCall]; {
	case high>>32 != low>>32:
		return combined, j.handleMismatch(s, own.call, high, low, combined.flags[flagLeaves])
	case all[highestName] != -all[lowestName]:
		return combined, disagreement{fmt.Errorf("after step %d, rank %d %v while another rank calls it for something else: "+
			"make the calls in the same order on all ranks, not in the order of a map", s.StepsDone(), j.rank, own.call)}
	case combined.flags[flagMetrics]:
		return combined, j.forwardMetrics(s)
	}
	return combined, nil
}

// handleMismatch ends a call of meet in which the ranks have reached different calls. a and b are two of those,
// each as kind << 32 | rank.
func (j *Job) handleMismatch(s session, own call, a, b int64, anyLeaves bool) error {
	callOf := func(tagged int64) call { return call{Kind: callKind(tagged >> 32)} }
	advice := "all ranks must make the same calls, so " + sameBranches
	if anyLeaves {
		advice = "look for an error in the output of the first of these ranks; to stop early, " + sameBranches
	}
	if j.snapshot.progress.Implicit {
		advice = "give each rank the same number of batches, and branch only on results of job.Mean and job.Broadcast"
	}
	if callOf(b).leaves() {
		a, b = b, a
	}
	err := disagreement{fmt.Errorf("after step %d, rank %d %v while rank %d %v: %s", s.StepsDone(), uint32(a), callOf(a), uint32(b), callOf(b), advice)}
	switch {
	case own.leaves():
		j.abandoned = err
		return nil
	case anyLeaves: // that rank exits and is replaced, or reports err
		<-s.ctx.Done()
		return context.Cause(s.ctx)
	}
	return err
}

// startWaiting reports that this rank waits for the others. In a loop's body, a rank that keeps the others waiting
// is a straggler. Elsewhere it has outsideLoopGrace, and startWaiting returns the timer for that period.
func (j *Job) startWaiting(s session) (grace *time.Timer) {
	if l := j.loop; l != nil && l.entered && l.kind != implicit {
		s.Waiting(true)
		return nil
	}
	return time.AfterFunc(outsideLoopGrace, func() { s.Waiting(true) })
}

// stopWaiting undoes startWaiting, and adds the wait to the step's timings.
func (j *Job) stopWaiting(s session, began time.Time, grace *time.Timer) {
	if grace != nil {
		grace.Stop()
	}
	s.Waiting(false)
	if j.loop != nil {
		j.loop.pass.outcome.Wait += time.Since(began)
	}
}

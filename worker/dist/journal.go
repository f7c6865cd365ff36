package dist

import (
	"fmt"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/worker"
)

// The program's code cannot be interrupted or rolled back, so a failure must be invisible to it. Every rank keeps
// the results of the collective calls since the last snapshot. A replacement starts from that snapshot, and reads
// those results until it reaches the call in which the survivors wait:
//
//	survivor      snapshot ── Loss ── Step ┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┬─ end of the body
//	lost rank     snapshot ── Loss ── ✕                                       │
//	replacement                          snapshot ── Loss (journal) ── Step ──┴─ end of the body
//
// This is the recovery scheme of Rabit (Chen, Cano and Zhou, 2015).

// journal describes what the job has done since its snapshot.
type journal struct {
	Ranks   int  // the world size among which the work was divided; 0 until a rank has started
	Resized bool // a call was completed by other ranks than those
	Results []result
}

// result is the outcome of a collective call. It is the same on all ranks.
type result struct {
	Call      call       `json:"call"`
	Data      []byte     `json:"data"`
	NotFinite *notFinite `json:"not_finite,omitempty"`
}

// reset empties the journal, and keeps its memory.
func (jn *journal) reset() { *jn = journal{Results: jn.Results[:0]} }

// memory returns the memory that the next result may reuse.
func (jn *journal) memory() []byte {
	if n := len(jn.Results); n < cap(jn.Results) {
		return jn.Results[:n+1][n].Data
	}
	return nil
}

// values returns copies of the results that calls have returned to the program, starting at index from.
// It overwrites the results in memory.
func (jn *journal) values(from int, memory []result) []result {
	values := memory[:0]
	for _, r := range jn.Results[from:] {
		if slices.Contains([]callKind{callLoss, callMean, callBroadcast}, r.Call.Kind) {
			n := len(values)
			values = resize(values, n+1)
			values[n] = result{Call: r.Call, Data: append(values[n].Data[:0], r.Data...)}
		}
	}
	return values
}

// attach records that the program continues from the snapshot, and sets its rank and the world size.
func (j *Job) attach(s session) {
	sn := &j.snapshot
	if sn.journal.Ranks == 0 {
		sn.journal.Ranks = s.comm.Size()
		sn.roster.compact(s.comm, sn.progress.Loop)
	}
	sn.attached = true
	j.rank, j.size, j.cursor = sn.roster.rank, sn.journal.Ranks, 0
}

// exchange makes a collective call, whatever ranks are lost meanwhile. Unless the journal has the call's result,
// the ranks meet and run f, which must either append the result to the journal or take a new snapshot. Until it has
// done so, f must not change the program's memory, because it runs again after a failure.
//
// exchange reports false if the program must load the snapshot, because the job has completed the step or gone
// back to an earlier one. Only the calls that take snapshots are affected. The result is valid until the next
// snapshot.
func (j *Job) exchange(own signal, f func(session, signals) error) (r result, attached bool) {
	sn := &j.snapshot
	if j.overlap.sending {
		began := time.Now()
		j.overlap.finish()
		j.loop.pass.outcome.Comm += time.Since(began)
	}
	j.link.retry(func(s session) error {
		if sn.attached && j.cursor == len(sn.journal.Results) {
			all, err := j.meet(s, own)
			if err != nil || j.abandoned != nil {
				return err
			}
			if j.fixedSize != 0 && j.fixedSize != s.Size() {
				return worker.BadInput(fmt.Errorf("the program has divided its data among %d ranks, but the job now has %d: "+
					"start it again with --resume, and without --min-np and --max-np", j.fixedSize, s.Size()))
			}
			sn.journal.Resized = sn.journal.Resized || !sn.roster.complete(sn.journal.Ranks)
			s.Waiting(true)
			err = f(s, all)
			s.Waiting(false)
			if err != nil {
				return err
			}
		}
		if attached = sn.attached; !attached || j.cursor == len(sn.journal.Results) {
			return nil
		}
		s.Waiting(false) // shows that a rank that is catching up has not stalled
		r = sn.journal.Results[j.cursor]
		j.cursor++
		if r.Call == own.call {
			return nil
		}
		err := disagreement{fmt.Errorf("after step %d, the new rank %d %v where the job %v: %s", s.StepsDone(), j.rank, own.call, r.Call, sameBranches)}
		if own.call.leaves() {
			j.abandoned = err
			return nil
		}
		return err
	})
	return r, attached
}

// record appends the result of a call to the journal.
func (j *Job) record(r result) { j.snapshot.journal.Results = append(j.snapshot.journal.Results, r) }

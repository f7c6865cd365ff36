package dist

import (
	"slices"
	"time"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
)

// unusedSolverSteps is the number of steps without a solver call after which the job logs a warning. It warns
// earlier if an epoch ends.
const unusedSolverSteps = 100

// pass is the state of one run of the user's loop body on this rank.
type pass struct {
	record   passRecord
	cursor   int  // the length of the journal before the pass
	repeated bool // the step is already complete, so nothing is applied
	trial    bool // a repetition in which all ranks have the same batch
	padding  bool // the epoch has no batch left for this rank
	stale    bool // the gradients were computed before this rank had the job's weights

	gradients map[string]worker.Tensor // with padding: what earlier passes have accumulated
	stepped   bool                     // a solver was called
	updated   []parameter              // those of all solver calls
	notFinite *notFinite
	sketches  []sketch // tensor summaries that a trial pass compares across ranks
	outcome   worker.Outcome
}

// notFinite identifies a gradient that holds a NaN or an infinity, by its rank and its parameter's name.
type notFinite struct {
	Rank int
	Name string
}

// busyRanks returns the number of ranks that have a batch in this step.
func (l *loop) busyRanks() (n int) {
	for _, rank := range l.job.snapshot.roster.present {
		if _, busy := l.at.batchOf(rank, l.job.size); busy {
			n++
		}
	}
	return n
}

// share returns the factor by which this rank's values are multiplied in an average over the step's batches.
func (l *loop) share() float64 {
	if l.pass.padding {
		return 0
	}
	return 1 / float64(l.busyRanks())
}

// average averages a solver's gradients over the ranks, and reports whether the solver should apply them. It
// reports false if a gradient on any rank is not finite. params must be in order of name.
func (l *loop) average(solver *Solver, params []parameter) bool {
	j, p := l.job, &l.pass
	solver.scratch.grads = resize(solver.scratch.grads, len(params))
	grads := solver.scratch.grads
	for i, param := range params {
		if grads[i] = param.grad; p.padding {
			param.restoreGradient(param.grad, p.gradients)
		}
	}
	own := signal{call: call{Kind: callSolver + callKind(solver.number)}}
	own.notFinite = 1 + slices.IndexFunc(grads, func(grad kernels.Vector) bool { return !finite(grad) })
	own.flags[flagWeights] = p.stale
	own.flags[flagMachine] = slices.ContainsFunc(params, func(p parameter) bool { return p.machine != nil })
	own.flags[flagUnsent] = p.padding || !j.overlap.hasSent(params)
	if !p.stepped {
		own.hash = l.hashBatch(params)
	}
	p.stepped, p.updated = true, append(p.updated, params...)
	r, _ := j.exchange(own, func(s session, all signals) (err error) {
		r := result{Call: own.call, NotFinite: p.notFinite}
		if r.NotFinite == nil && all.notFinite > 0 {
			r.NotFinite = &notFinite{all.notFiniteRank, params[min(all.notFinite, len(params))-1].Name}
		}
		if all.sameHash && s.Verifies() {
			l.warnOfSameBatch(s)
		}
		share := l.share()
		switch {
		case all.flags[flagWeights] && (p.stale || j.rank != 0):
			share = 0
		case all.flags[flagWeights]:
			share = 1
		case l.accumulated:
			share = 1 / float64(s.Size())
		}
		if r.NotFinite == nil {
			r.Data, err = l.sumGradients(s, all, solver, params, share)
		}
		if err == nil {
			j.record(r)
		}
		return err
	})
	unpack(grads, r.Data)
	p.notFinite = r.NotFinite
	return p.notFinite == nil
}

// sum calls sumPacked for the journal's next result. It returns nothing on a single rank. It is collective.
func (l *loop) sum(s session, vectors []kernels.Vector, share float64) ([]byte, error) {
	if s.Size() == 1 {
		return nil, nil
	}
	began := time.Now()
	packed, err := sumPacked(s.comm, vectors, share, l.job.snapshot.journal.memory())
	l.pass.outcome.Comm += time.Since(began)
	return packed, err
}

// endPass completes a pass through the loop's body on all ranks, and advances the position. A pass that has left the
// loop counts as a step only if it has called a solver.
func (l *loop) endPass(left bool) {
	j, p := l.job, &l.pass
	own, next := signal{call: call{Kind: callEnd}}, l.at
	if p.stepped || !left {
		next = next.advance(j.size, p.stepped)
	}
	if left {
		own.call.Kind, next.Left, p.record.Left = callLeave, true, true
	}
	// While gradients accumulate there is no snapshot, so a replacement repeats all passes that made them.
	p.outcome.Snapshot = p.stepped || next.loopEnded() || len(j.state.solvers) == 0
	own.flags[flagGradients] = p.outcome.Snapshot && l.copiesState(next) && l.kind != implicit && j.state.hasGradients()
	own.flags[flagTrial] = p.stepped && !left && l.trialDue()
	statistics := j.state.statistics
	r, attached := j.exchange(own, func(s session, all signals) error {
		if j.snapshot.journal.Resized && !left { // a batch is missing
			j.snapshot.rewind()
			return nil
		}
		if p.notFinite != nil {
			if err := s.NotFinite(p.notFinite.Rank, "the gradient of "+p.notFinite.Name); err != nil {
				return err
			}
			if err := j.snapshot.Reload(); err != nil { // undoes the updates of other solvers
				return err
			}
			p.outcome.Skipped = true
		}
		packed, err := l.sum(s, statistics, l.share())
		switch {
		case err != nil:
			return err
		case p.outcome.Snapshot:
			return l.commit(s, all, next, packed)
		}
		j.record(result{Call: own.call, Data: packed})
		return l.endStep(s, next)
	})
	switch {
	case j.abandoned != nil:
	case attached:
		unpack(statistics, r.Data)
		l.at, l.accumulated = next, !p.outcome.Snapshot
	default:
		l.enter()
	}
}

// copiesState reports whether the snapshot at position next needs a copy of the program's tensors. The one at the
// end of a loop always does, because it tells the next loop whether there are unapplied gradients.
func (l *loop) copiesState(next progress) bool { return !l.unread || next.loopEnded() }

// commit takes the snapshot at position next, with the averaged batch norm statistics, and ends the step. It is
// collective.
func (l *loop) commit(s session, all signals, next progress, statistics []byte) (err error) {
	j, sn, p := l.job, &l.job.snapshot, &l.pass
	var extra []worker.Tensor
	if all.flags[flagGradients] {
		if extra, err = j.state.gatherGradients(s.comm); err != nil {
			return err
		}
	}
	if next.loopEnded() && !l.unread {
		extra = append(extra, l.undoRecords()...)
	}
	unpack(j.state.statistics, statistics)
	if next.Last = nil; l.kind != implicit {
		next.Last = l.recordPass()
	}
	began, resized := time.Now(), sn.journal.Resized
	switch {
	case resized: // the program has left the loop, so the step cannot be repeated
		if err := j.takeFromRank0(s, next, extra); err != nil {
			return err
		}
	case l.copiesState(next):
		l.tensors = j.state.appendTensors(l.tensors[:0])
		sn.take(next, append(l.tensors, extra...))
	default:
		sn.moveTo(next)
	}
	p.outcome.Optimizer += time.Since(began)
	if err := l.endStep(s, next); err != nil {
		return err
	}
	if all.flags[flagTrial] && s.Verifies() {
		l.trialIn = s.Generation()
	}
	if all.flags[flagGradients] {
		j.state.restoreGradients(sn.ownGradients())
	}
	if !resized { // otherwise the snapshot differs from the program's memory
		j.attach(s)
	}
	if !resized && !next.loopEnded() && l.trialIn == 0 {
		j.overlap.start(s)
	}
	return nil
}

// recordPass adds the results of the pass's calls to its record, and returns a copy for the next snapshot. The copy
// overwrites the current snapshot's, unless taking the next one needs communication and so may fail.
func (l *loop) recordPass() *passRecord {
	jn, p, last := &l.job.snapshot.journal, &l.pass, &l.committed
	if jn.Resized {
		last = new(passRecord)
	}
	p.record.Results = jn.values(p.cursor, last.Results)
	copied := last.Scalars
	for name, value := range p.record.Scalars {
		copied = copied.set(name, value)
	}
	*last = p.record
	last.Scalars = copied
	return last
}

// endStep tells the session that the job is at position next. The session may then report the step, save a
// checkpoint, stop or resize. It is collective.
func (l *loop) endStep(s session, next progress) error {
	j := l.job
	// After a failure the session counts from the snapshot, which may be several accumulating passes behind.
	for s.StepsDone() < next.Step {
		var o worker.Outcome
		if s.StepsDone() == next.Step-1 {
			o = l.pass.outcome
		}
		l.describe(&o)
		if err := s.EndStep(o, func() error { return nil }); err != nil {
			return err
		}
	}
	if next.Updates == 0 && j.size > 1 && !next.Left && (next.Batch == 0 || next.Step == unusedSolverSteps) && !j.state.hasGradients() {
		j.note("warning: the loop has not averaged any gradients yet: " + useTheSolver)
		j.printNotes(s)
	}
	if next.loopEnded() {
		return j.snapshot.saveEnded(s.Session)
	}
	return s.BeginEpoch(next.trainingEpoch())
}

// describe fills in the epoch and step counters of o for the current step.
func (l *loop) describe(o *worker.Outcome) {
	if l.kind == implicit {
		return
	}
	at, stride := l.at, l.at.stride(l.job.size)
	at.NoUpdate = at.NoUpdate && !l.pass.stepped
	if !l.pass.padding {
		o.Samples = l.batchSize
	}
	remaining := ceilDiv(at.batches()-at.Batch, stride)
	o.Epoch, o.StepOfEpoch = at.trainingEpoch(), ceilDiv(at.Batch, stride)+1
	o.StepsPerEpoch = o.StepOfEpoch - 1 + remaining
	if l.epochs > 1 { // otherwise the program probably has a loop for each epoch, and the totals are unknown
		o.Epochs = at.EpochsBefore - at.EvalEpochs + at.Epochs
		o.Steps = at.Step + remaining + (at.Epochs-at.Epoch-1)*ceilDiv(at.batches(), stride)
	}
}

package dist

import (
	"math"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	G "gorgonia.org/gorgonia"
)

// unusedSolverSteps is the number of steps without a solver call after which the job logs a warning. It warns
// earlier if an epoch ends.
const unusedSolverSteps = 100

// pass is the state of one run of the user's loop body on this rank.
type pass struct {
	trial       bool // all ranks have the same batch, and nothing is applied
	first       bool // the pass follows a trial pass
	padding     bool // the epoch has no batch left for this rank
	accumulated bool // the previous pass called no solver, so its gradients have accumulated
	broken      bool // membership has changed, so the step must be repeated

	ran       bool // the body has returned, and the pass is committed as a step
	stepped   bool // a solver was called
	notFinite *notFinite
	sketches  []sketch // tensor summaries that a trial pass compares across ranks
	outcome   worker.Outcome
}

// notFinite identifies a gradient that holds a NaN or an infinity, by its rank and its parameter's name.
type notFinite struct {
	rank int
	name string
}

// accumulating reports whether the loop's body has returned without calling Solver.Step, as it does under gradient
// accumulation.
func (p *pass) accumulating() bool { return p.ran && !p.stepped }

// meet calls the barrier Job.meet from inside the training loop, and adds the time spent there to the step's
// waiting time. A rank that keeps the others waiting counts as a straggler.
func (l *loop) meet(s session, own signal) (signals, error) {
	began := time.Now()
	s.Waiting(true)
	defer s.Waiting(false)
	all, err := l.job.meet(s, own)
	l.pass.outcome.Wait += time.Since(began)
	return all, err
}

// share returns the factor by which this rank's values are multiplied in an average over the ranks. It is 1/n if n
// ranks have a batch in this step, and 0 on a rank without one. If gradients have been accumulated from an earlier
// pass, all ranks count equally.
func (l *loop) share() float64 {
	switch {
	case l.pass.accumulated: // every rank has gradients from an earlier pass
		return 1 / float64(l.job.size)
	case l.pass.padding:
		return 0
	}
	return 1 / float64(l.at.busy(l.job.size))
}

// average averages a solver's gradients over the ranks, and reports whether the solver should apply them. It
// reports false if a failure has interrupted the step, or if a gradient on any rank is not finite.
func (l *loop) average(solver *Solver, model []G.ValueGrad, grads []kernels.Vector) bool {
	p := &l.pass
	own := signal{call: callSolver + int64(solver.number)}
	if l.share() > 0 {
		own.notFinite = 1 + slices.IndexFunc(grads, func(grad kernels.Vector) bool { return !finite(grad) })
	}
	compare := p.first && !p.stepped && l.at.busy(l.job.size) > 1
	if compare {
		for _, grad := range grads {
			own.hash = kernels.CRC32C(own.hash, grad.Bytes)
		}
	}
	p.stepped = true
	ok := l.do(func(s session) error {
		all, err := l.meet(s, own)
		switch {
		case err != nil, p.notFinite != nil:
			return err
		case all.notFinite > 0:
			p.notFinite = &notFinite{all.notFiniteRank, nameOf(model[min(all.notFinite, len(model))-1])}
			return nil
		case compare && all.sameHash:
			l.job.note("warning: all ranks computed the same gradients from different batches: " +
				"read the samples of the batch that job.Batches yields, or more ranks do not help")
			l.job.printNotes(s)
		}
		return l.reduce(s, &solver.buffer, grads)
	})
	return ok && p.notFinite == nil
}

// reduce replaces vectors with their average over the ranks. It is collective.
func (l *loop) reduce(s session, b *buffer, vectors []kernels.Vector) error {
	if s.Size() == 1 {
		return nil
	}
	began := time.Now()
	s.Waiting(true)
	defer s.Waiting(false)
	err := b.average(s.Comm(), vectors, l.share())
	l.pass.outcome.Comm += time.Since(began)
	return err
}

// endStep completes a training step after the body of the user's loop has returned normally. It waits for all ranks
// to get there, and then calls commit. It is collective.
func (l *loop) endStep(s session) error {
	if _, err := l.meet(s, signal{call: callEnd}); err != nil {
		return err
	}
	return l.commit(s, false)
}

// endEarly completes a step in which the program has left the loop by break or return. The step counts as completed
// (see commit) only if the loop's body has called Solver.Step. It is collective.
func (l *loop) endEarly(s session) error {
	j := l.job
	if _, err := l.meet(s, signal{call: callLeave}); err != nil || j.abandoned != nil {
		return err
	}
	if l.pass.stepped {
		return l.commit(s, true)
	}
	if l.pass.trial {
		if err := j.snapshot.Reload(); err != nil {
			return err
		}
	}
	l.at.Left = true
	j.snapshot.progress = l.at
	return j.snapshot.saveEnded(s.Session)
}

// commit completes a step: it averages the batch norm statistics, advances the position and takes a snapshot. The
// session may then report the step, save a checkpoint, stop or resize. It is collective.
func (l *loop) commit(s session, left bool) error {
	j, p, at := l.job, &l.pass, l.at
	o := &p.outcome
	if p.notFinite != nil {
		if err := s.NotFinite(p.notFinite.rank, "the gradient of "+p.notFinite.name); err != nil {
			return err
		}
		if err := j.snapshot.Reload(); err != nil { // undoes the updates of other solvers
			return err
		}
		o.Skipped = true
	}
	var statistics []kernels.Vector
	for _, v := range j.state.averaged {
		statistics = append(statistics, v.Data)
	}
	if err := l.reduce(s, &l.statistics, statistics); err != nil {
		return err
	}

	p.ran = true
	j.snapshot.role, j.snapshot.leaderLost = j.rank, false
	l.at = at.advance(j.size)
	l.at.Left = left
	if p.stepped {
		l.at.Updates++
	}
	// Gradients that accumulate are not part of a snapshot, so a recovery repeats all passes that made them.
	if o.Snapshot = !p.accumulating() || l.at.loopEnded() || len(j.state.solvers) == 0; o.Snapshot {
		began := time.Now()
		j.snapshot.take(l.at, j.state.tensors())
		o.Optimizer += time.Since(began)
	}
	l.describe(o, at)
	if err := s.EndStep(*o, func() error { return nil }); err != nil {
		return err
	}
	if l.at.Updates == 0 && j.size > 1 && (l.at.Batch == 0 || l.at.Step == unusedSolverSteps) {
		j.note("warning: the loop has not averaged any gradients yet: " + useTheSolver)
		j.printNotes(s)
	}
	if err := j.snapshot.saveEnded(s.Session); err != nil {
		return err
	}
	return l.beginEpoch(s)
}

// describe fills in the epoch and step counters of o for the step at the given position.
func (l *loop) describe(o *worker.Outcome, at progress) {
	ranks := l.job.size
	if !l.pass.padding {
		o.Samples = l.batchSize
	}
	remaining := ceilDiv(at.batches()-at.Batch, ranks)
	o.Epoch, o.StepOfEpoch = at.EpochsBefore+at.Epoch+1, ceilDiv(at.Batch, ranks)+1
	o.StepsPerEpoch = o.StepOfEpoch - 1 + remaining
	if l.epochs > 1 { // otherwise the program probably has a loop for each epoch, and the totals are unknown
		o.Epochs = at.EpochsBefore + at.Epochs
		o.Steps = at.Step + remaining + (at.Epochs-at.Epoch-1)*ceilDiv(at.batches(), ranks)
	}
}

func finite(v kernels.Vector) bool {
	if v.Type == kernels.Float32 {
		return kernels.Finite(kernels.As[float32](v))
	}
	return !slices.ContainsFunc(kernels.As[float64](v), func(x float64) bool { return math.IsNaN(x) || math.IsInf(x, 0) })
}

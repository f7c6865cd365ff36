package dist

import (
	"fmt"
	"iter"
	"math/rand/v2"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/worker"
)

// loop holds the state of one training loop, that is, one call of Job.Batches.
type loop struct {
	job                        *Job
	number                     int // from 1
	samples, batchSize, epochs int
	yield                      func(int, Batch) bool

	entered    bool
	verifies   bool     // the ranks compare their data
	generation uint64   // the generation in which the loop was last entered
	at         progress // current position; ahead of the snapshot's while gradients accumulate
	pass       pass
	order      *order
	statistics buffer
}

// Batches returns an iterator over this rank's batches, given the number of samples in the dataset, the per-rank
// batch size and the number of epochs. It yields the batch's index in its epoch, which differs between ranks, and
// the Batch. Iteration starts after the last completed step, so a replacement rank or a resumed job continues where
// training stopped. An incomplete last batch is dropped.
//
// Each step consumes one batch per rank, so the global batch size is size × Size. Resizing the job changes the
// global batch size but not the learning rate. Every batch is still used once per epoch.
//
// A program may have several loops, for example one for each epoch or phase. To leave a loop early, all ranks
// must break in the same step. The body can run more often than there are steps: see Batch.Discarded, and
// note that an interrupted step is repeated.
func (j *Job) Batches(samples, size, epochs int) iter.Seq2[int, Batch] {
	return func(yield func(int, Batch) bool) {
		switch {
		case j.closed:
			panic("dist: job.Batches was called after job.Close")
		case j.abandoned != nil:
			j.link.fail(j.abandoned)
		case j.loop != nil:
			j.refuse("job.Batches was called inside a loop over job.Batches: use a plain loop for evaluation")
		case size < 1 || samples < size || epochs < 0:
			j.refuse("job.Batches(%d samples, size %d, %d epochs): want 1 <= size <= samples, and epochs >= 0", samples, size, epochs)
		}
		j.loops++
		if j.loops == 1 {
			j.untracked.record(&j.state)
		}
		j.state.adoptOperators()
		l := &loop{job: j, number: j.loops, samples: samples, batchSize: size, epochs: epochs, yield: yield}
		j.loop = l // remains set if the body panics
		l.run()
		j.loop = nil
	}
}

// run trains until the loop ends. After each membership change (a new generation), it restores the snapshot and
// continues from there.
func (l *loop) run() {
	for {
		if !l.job.link.do(l.enter) {
			continue
		}
		if l.at.Loop > l.number || l.at.loopEnded() {
			return
		}
		l.pass = pass{}
		more := l.checkData()
		for more && !l.pass.broken && !l.at.loopEnded() {
			if more = l.body(false); more {
				l.do(l.endStep)
			}
		}
		if !more {
			l.leave()
			return
		}
		if !l.pass.broken {
			return
		}
	}
}

// do runs f, which performs collectives for the current pass through the loop's body, and reports whether it
// succeeded. If the job's membership has changed since the loop was entered, the pass is marked broken and no
// further collectives are attempted.
func (l *loop) do(f func(session) error) bool {
	if l.pass.broken {
		return false
	}
	current := false
	ok := l.job.link.do(func(s session) error {
		if current = s.Generation() == l.generation; !current {
			return nil
		}
		return f(s)
	})
	l.pass.broken = !ok || !current
	return !l.pass.broken
}

// enter starts or resumes the loop: it restores the program's weights, solver state and position from the snapshot.
// It is collective if the job has not started this loop yet.
func (l *loop) enter(s session) error {
	j, snap := l.job, &l.job.snapshot
	l.generation, l.verifies, j.rank, j.size = s.Generation(), s.Verifies(), s.Rank(), s.Size()
	if snap.progress.Loop < l.number {
		if err := l.begin(s); err != nil {
			return err
		}
	}
	if l.entered { // a step was interrupted; a new loop keeps the gradients that the last one has left
		j.state.discardGradients()
	}
	mismatch := j.state.load(snap.tensors)
	l.at = snap.progress
	if l.at.Loop > l.number { // the program has not yet registered the variables of later loops
		return nil
	}
	if mismatch == nil && (l.at.Samples != l.samples || l.at.BatchSize != l.batchSize) {
		mismatch = fmt.Errorf("this process has batch size %d and %d samples, but the job has batch size %d and %d samples",
			l.batchSize, l.samples, l.at.BatchSize, l.at.Samples)
	}
	if mismatch != nil {
		return disagreement{fmt.Errorf("%w: run the same program with the same flags on all ranks, and when you resume", mismatch)}
	}
	if j.size == 1 && j.untracked.changed() {
		j.note("warning: some nodes that are not learnables have different values than in the run that wrote the checkpoint: " +
			"pass frozen weights to job.Keep")
	}
	l.entered = true
	l.at.Epochs = l.epochs // a resumed job may have more
	snap.progress.Epochs = l.epochs
	if was := l.at.Ranks; was != 0 && was != j.size && !l.at.loopEnded() {
		s.Log("the global batch changes from %d to %d samples (%d per rank); the learning rate stays the same",
			was*l.batchSize, j.size*l.batchSize, l.batchSize)
	}
	if rest := l.samples % l.batchSize; rest > 0 {
		j.note("note: each epoch leaves out %d of %d samples, which do not fill a batch of %d", rest, l.samples, l.batchSize)
	}
	if batches := l.at.batches(); batches < j.size {
		j.note("warning: an epoch has only %d batches, so %d of %d ranks are idle: use smaller batches", batches, j.size-batches, j.size)
	}
	j.printNotes(s)
	return l.beginEpoch(s)
}

// beginEpoch reports the next step's epoch to the session, so that --stop-after can end the job before that epoch.
// It is collective.
func (l *loop) beginEpoch(s session) error {
	if l.at.loopEnded() {
		return nil
	}
	return s.BeginEpoch(l.at.EpochsBefore + l.at.Epoch + 1)
}

// begin starts a new loop over Batches: it broadcasts rank 0's current weights and solver state as the loop's first
// snapshot. It is collective.
func (l *loop) begin(s session) error {
	snap := &l.job.snapshot
	if l.entered {
		return worker.BadInput(fmt.Errorf("the newest checkpoint is from before loop %d over job.Batches, "+
			"and a running program cannot go back to it: start the job again with --resume", l.number))
	}
	before := snap.progress
	p := progress{
		Step: before.Step, Updates: before.Updates, Ranks: before.Ranks, EpochsBefore: before.EpochsBefore + before.Epoch + min(before.Batch, 1),
		Loop: l.number, Samples: l.samples, BatchSize: l.batchSize, Epochs: l.epochs,
	}
	if err := l.job.meetOutside(s, callBegin); err != nil {
		return err
	}
	var first snapshot
	if s.Rank() == 0 {
		first.take(p, l.job.state.tensors())
	}
	if err := first.broadcast(s.Comm(), 0); err != nil {
		return err
	}
	snap.progress, snap.tensors = first.progress, first.tensors
	return nil
}

// body runs the body of the user's loop once, and reports false if the program leaves the loop. If trial is set,
// all ranks get the same batch, so that their data can be compared.
func (l *loop) body(trial bool) bool {
	j, at := l.job, l.at
	index, padding := at.Batch+j.rank, j.rank >= at.busy(j.size)
	if trial || padding {
		index = at.Batch
	}
	if epoch := at.EpochsBefore + at.Epoch; l.order == nil || l.order.epoch != epoch {
		l.order = &order{epoch: epoch, length: l.samples}
	}
	l.pass = pass{trial: trial, padding: padding, accumulated: l.pass.accumulating(), first: l.pass.trial && !trial}
	j.state.seed(at.key(index))
	return l.yield(index, Batch{
		Start: index * l.batchSize, End: (index + 1) * l.batchSize, Epoch: at.Epoch, Step: at.Step,
		Rand: rand.New(rand.NewPCG(at.key(index), 0)), Discarded: trial || padding, order: l.order,
	})
}

// leave ends a loop that the program has left by break or return.
func (l *loop) leave() {
	j := l.job
	if l.do(l.endEarly) {
		return
	}
	// The generation ended in this pass. The program cannot repeat the pass, so the loop ends at the snapshot.
	// The other ranks may have recovered already: ending their new generation makes them synchronize with that.
	j.link.do(func(s session) error {
		p := &j.snapshot.progress
		if p.Loop != l.number {
			return nil
		}
		if err := j.snapshot.Reload(); err != nil || p.Left {
			return err
		}
		s.Log("warning: the program left its loop while a rank was lost: the loop ends after step %d", p.Step)
		p.Left = true
		return fmt.Errorf("%w: the loop has ended during a recovery", transport.ErrAborted)
	})
}

package dist

import (
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/internal/transfer"
)

// enter loads the program's weights, solver state and position from the snapshot. If the job has not started this
// loop yet, or has just resumed, the ranks first take that snapshot together. enter reports false if the job is
// already in a later loop.
func (l *loop) enter() (current bool) {
	j, sn := l.job, &l.job.snapshot
	for {
		j.link.retry(l.load)
		if l.at.Loop > l.number || l.at.Loop == l.number && !l.at.Resumed {
			l.entered = true
			j.behind.Store(l.at.Loop > l.number)
			return l.at.Loop == l.number
		}
		own := signal{call: call{Kind: callBegin}}
		// A replacement computes the gradients of an implicit loop itself, unless a loop over batches has accumulated them.
		recomputed := l.kind == implicit && (l.at.Implicit || l.number == 1)
		own.flags[flagGradients] = !recomputed && (l.number > 1 || j.size == 1) && j.state.hasGradients()
		j.exchange(own, func(s session, all signals) (err error) {
			p, gradients := sn.progress, sn.gradients()
			if p.Loop < l.number {
				p, gradients = p.nextLoop(len(gradients) > 0), nil
				if all.flags[flagGradients] {
					gradients, err = j.state.gatherGradients(s.comm)
				}
			}
			if err != nil {
				return err
			}
			return l.begin(s, p, gradients)
		})
	}
}

// load sets l.at, and loads the snapshot if the job has reached this loop. It is collective only if the job stops
// here for --stop-after.
func (l *loop) load(s session) error {
	j, sn := l.job, &l.job.snapshot
	s.Waiting(false) // shows that a rank that is catching up has not stalled
	if l.at = sn.progress; l.at.Loop < l.number {
		if l.entered || !sn.attached {
			return worker.BadInput(fmt.Errorf("the newest checkpoint is from before loop %d over job.Batches, "+
				"and a running program cannot go back to it: start the job again with --resume", l.number))
		}
		return nil
	}
	if l.kind == implicit && (l.at.Loop > l.number || len(sn.gradients()) == 0) { // the program has already computed this step's gradients
		defer j.state.restoreGradients(j.state.saveGradients())
	}
	mismatch := sn.Reload()
	if err := j.state.resident.Err(); err != nil {
		return err
	}
	if l.at.Loop > l.number { // the program has not yet registered the variables of later loops
		return nil
	}
	j.attach(s)
	l.unread = sn.neverRestored && s.Size() == 1
	if mismatch == nil {
		mismatch = l.checkArguments()
	}
	if mismatch != nil {
		return disagreement{fmt.Errorf("%w: run the same program with the same flags on all ranks, and when you resume", mismatch)}
	}
	if l.at.Resumed {
		return nil
	}
	l.unapplied = len(sn.gradients()) > 0
	l.accumulated = l.unapplied && l.at.NoUpdate
	l.logNotes(s)
	if l.at.loopEnded() {
		return nil
	}
	return s.BeginEpoch(l.at.trainingEpoch())
}

// checkArguments compares the loop's arguments with the job's. A resumed job may have another batch size and other
// shards.
func (l *loop) checkArguments() error {
	at, rank := l.at, l.job.rank
	if at.Implicit != (l.kind == implicit) || (at.Shards != nil) != (l.kind == sharded) {
		return fmt.Errorf("loop %d of this process is another kind of loop than the job's", l.number)
	}
	if rank < len(at.Shards) {
		at.Samples = at.Shards[rank]
	}
	if at.Samples == l.samples && (at.BatchSize == l.batchSize || at.Resumed) || at.Resumed && l.kind == sharded {
		return nil
	}
	err := fmt.Errorf("this process has batch size %d and %d samples, but the job has batch size %d and %d samples",
		l.batchSize, l.samples, at.BatchSize, at.Samples)
	if l.kind == shared && at.Samples != l.samples && !at.Resumed {
		return fmt.Errorf("%w (if each rank has its own samples, loop over job.Shard)", err)
	}
	return err
}

// begin applies the loop's arguments to position p, and takes a snapshot of rank 0's state there. It is collective.
func (l *loop) begin(s session, p progress, gradients []worker.Tensor) error {
	j, was := l.job, p
	p.Samples, p.BatchSize, p.Epochs, p.Shards = l.samples, l.batchSize, l.epochs, nil
	p.Implicit, p.Resumed, p.OwnData = l.kind == implicit, false, j.SkipDataCheck
	if l.kind == implicit {
		p.ImplicitRanks = s.Size()
	}
	if l.kind == sharded {
		lengths, err := transfer.AllGather(s.comm, int64(l.samples))
		if err != nil {
			return err
		}
		for _, n := range lengths {
			p.Shards = append(p.Shards, int(n))
		}
		p.Samples = slices.Max(p.Shards)
	}
	sample := was.Batch * was.BatchSize
	p.Batch = min(sample/p.BatchSize, p.batches()-1)
	switch again := sample - p.Batch*p.BatchSize; {
	case sample > 0 && !slices.Equal(p.Shards, was.Shards):
		p.Batch = 0
		j.note("note: the shards differ from the checkpoint's, so epoch %d starts again", p.trainingEpoch())
	case again > 0:
		j.note("note: the checkpoint is in the middle of a batch of %d, so %d samples are used again", p.BatchSize, again)
	}
	if was.Resumed && l.kind != implicit {
		logGlobalBatch(s, was.Ranks*was.BatchSize, s.Size(), p.BatchSize)
		p.Ranks = s.Size()
	}
	return j.takeFromRank0(s, p, append(gradients, j.snapshot.withPrefix(undoPrefix)...))
}

// takeFromRank0 makes rank 0's position, live state and extra tensors the snapshot of all ranks. It is collective.
func (j *Job) takeFromRank0(s session, p progress, extra []worker.Tensor) error {
	if err := j.state.resident.MoveAllToHost(); err != nil {
		return err
	}
	p, err := transfer.Value(s.comm, 0, p)
	if err != nil {
		return err
	}
	tensors, err := transfer.Tensors(s.comm, 0, append(j.state.appendTensors(nil), extra...))
	if err == nil {
		j.snapshot.take(p, tensors)
	}
	return err
}

// logNotes tells the user what is unusual about the loop.
func (l *loop) logNotes(s session) {
	j := l.job
	if j.size == 1 && j.untracked.changed() {
		j.note("warning: some nodes that are not learnables have different values than in the run that wrote the checkpoint: " +
			"pass frozen weights to job.Keep")
	}
	if l.kind == shared && !l.at.loopEnded() {
		logGlobalBatch(s, l.at.Ranks*l.batchSize, j.size, l.batchSize)
	}
	if rest := l.samples % l.batchSize; rest > 0 {
		j.note("note: each epoch leaves out %d of %d samples, which do not fill a batch of %d", rest, l.samples, l.batchSize)
	}
	if batches := l.at.batches(); batches < l.at.stride(j.size) {
		j.note("warning: an epoch has only %d batches, so %d of %d ranks are idle: use smaller batches", batches, j.size-batches, j.size)
	}
	j.printNotes(s)
}

func logGlobalBatch(s session, was, ranks, batchSize int) {
	if was != 0 && was != ranks*batchSize {
		s.Log("the global batch changes from %d to %d samples (%d per rank); gorun does not adjust the learning rate", was, ranks*batchSize, batchSize)
	}
}

package dist

import (
	"iter"
	"maps"

	"github.com/gorun-ml/gorun/worker"
)

// loop holds the state of one training loop.
type loop struct {
	job                        *Job
	kind                       loopKind
	number                     int // from 1
	samples, batchSize, epochs int
	yield                      func(int, Batch) bool

	entered     bool
	at          progress // current position; ahead of the snapshot's while gradients accumulate
	unread      bool     // nothing reads the tensors of a step's snapshot: they are neither restored nor compared
	accumulated bool     // the ranks have gradients from earlier passes
	unapplied   bool     // the snapshot that was loaded last has gradients
	trialIn     uint64   // the generation whose ranks have agreed to compare their data now, or 0
	pass        pass
	order       *order

	// Memory that each step reuses.
	scalars   scalars    // for pass.record
	committed passRecord // the snapshot's progress.Last points to it, so only commit may change it
	tensors   []worker.Tensor
}

type loopKind int

const (
	shared   loopKind = iota // Job.Batches: the ranks divide the batches of one dataset
	sharded                  // Job.Shard: each rank has its own samples
	implicit                 // one call of Solver.Step outside any other loop
)

// Batches returns an iterator over this rank's batches, given the number of samples in the dataset, the per-rank
// batch size and the number of epochs. It yields the batch's index in its epoch, which differs between ranks, and
// the Batch. Iteration starts after the last completed step, so a replacement rank or a resumed job continues where
// training stopped. An incomplete last batch is dropped.
//
// Each step consumes one batch per rank, so the global batch size is size × Size. Resizing the job changes the
// global batch size but not the learning rate. Every batch is still used once per epoch.
//
// A program may have several loops, for example one for each epoch or phase. To leave a loop early, all ranks
// must break in the same step. The body can run more often than there are steps: see Batch.Discarded. A step is
// also repeated if the job loses a rank in it and continues without a replacement.
func (j *Job) Batches(samples, size, epochs int) iter.Seq2[int, Batch] {
	return j.iterate("job.Batches", loop{kind: shared, samples: samples, batchSize: size, epochs: epochs})
}

// Shard is like Batches for ranks that have each loaded their own part of the data. samples is the length of this
// rank's shard, and the iterator yields all of its batches. Shards may differ in length: a rank that has run out
// gets discarded batches until the epoch ends.
//
// The job replaces lost ranks, but declines to be resized. If it is resumed with other shards, it starts the current
// epoch again.
func (j *Job) Shard(samples, size, epochs int) iter.Seq2[int, Batch] {
	return j.iterate("job.Shard", loop{kind: sharded, samples: samples, batchSize: size, epochs: epochs})
}

// iterate returns the iterator for a loop with the given arguments. name is the call, for errors.
func (j *Job) iterate(name string, arguments loop) iter.Seq2[int, Batch] {
	return func(yield func(int, Batch) bool) {
		l := arguments
		j.checkCollective(name)
		switch {
		case j.loop != nil:
			j.refuse("%s was called inside a loop over job.Batches: use job.Validation for evaluation", name)
		case l.batchSize < 1 || l.samples < l.batchSize || l.epochs < 0:
			j.refuse("%s(%d samples, size %d, %d epochs): want 1 <= size <= samples, and epochs >= 0", name, l.samples, l.batchSize, l.epochs)
		}
		if j.loops == 0 {
			j.untracked.record(&j.state)
		}
		j.state.adoptOperators()
		l.yield, j.implicitVariables = yield, 0
		j.open(&l) // j.loop remains set if the body panics
		l.run()
		j.checkGPU(j.state.resident.Trim())
		j.loop = nil
	}
}

// open makes l the program's current loop.
func (j *Job) open(l *loop) {
	j.join()
	if l.kind != shared && j.fixedSize == 0 {
		j.fixedSize = j.size
		j.link.retry(func(s session) error { return s.FixSize() })
	}
	j.loops++
	l.job, l.number, j.loop = j, j.loops, l
}

// run trains until the loop ends.
func (l *loop) run() {
	if !l.enter() {
		l.skip()
		return
	}
	// The code after the loop may depend on what the last pass has assigned, and on where it has jumped to. And gorgonia
	// has no memory for unapplied gradients until the machine has run.
	if last := l.at.Last; last != nil && last.Loop == l.number && (last.Left || l.at.loopEnded() || l.unapplied) && !l.repeat(last, false) {
		return
	}
	for !l.at.loopEnded() {
		more := l.train()
		if l.endPass(!more); !more {
			return
		}
		if !l.checkData() {
			if !l.at.loopEnded() {
				l.beginPass()
				l.endPass(true)
			}
			return
		}
	}
}

// skip passes over a loop that the job has left behind, and prepares the replay of the code after it. It repeats
// the loop's last pass if that was recorded.
func (l *loop) skip() {
	j := l.job
	var r loopRecord
	j.link.read(func(s session) { r = j.replayFrom(s, l.number) })
	if last := l.at.Last; last != nil && last.Loop == l.number {
		r.Last = last
	}
	if r.Last != nil && l.kind != implicit {
		l.repeat(r.Last, false)
	}
	if l.kind == implicit || l.at.Implicit { // the next forward pass may serve a solver that has not stepped yet
		j.link.read(func(session) { j.snapshot.undoUpdates(l.number + 1) })
	}
	maps.Copy(j.scalars, r.Scalars)
	j.state.setScalars(j.scalars)
	j.recorded = r.Results
}

// beginPass prepares the pass through the loop's body for the next step, and returns the index of its batch.
func (l *loop) beginPass() (index int) {
	j, at := l.job, l.at
	index, busy := at.batchOf(j.rank, j.size)
	l.scalars = j.state.copyScalars(l.scalars)
	l.pass = pass{padding: !busy, cursor: j.cursor, updated: l.pass.updated[:0], record: passRecord{
		Loop: l.number, Step: at.Step, Epoch: at.Epoch, EpochsBefore: at.EpochsBefore, Sample: at.Batch * l.batchSize, Scalars: l.scalars,
	}}
	if !busy {
		l.pass.gradients = j.state.saveGradients()
	}
	return index
}

// train runs the loop's body for the next step, and reports false if the program leaves the loop.
func (l *loop) train() bool {
	more := l.body(l.beginPass())
	if p := &l.pass; p.padding {
		l.job.state.restoreGradients(p.gradients)
	}
	return more
}

// repeat runs the loop's body again for a completed step, without communicating, and then reloads the snapshot. It
// reports false if the program leaves the loop. In a trial, all ranks get rank 0's batch.
func (l *loop) repeat(r *passRecord, trial bool) bool {
	j := l.job
	index, batches := r.Sample/l.batchSize, l.samples/l.batchSize
	if !trial && l.kind == shared && index+j.rank < batches {
		index += j.rank
	}
	if index >= batches { // this rank's shard had run out
		index = 0
	}
	j.link.read(func(session) { j.snapshot.undoUpdates(l.number) })
	l.pass, j.recorded = pass{repeated: true, trial: trial, record: *r}, r.Results
	j.state.setScalars(r.Scalars)
	j.state.restoreGradients(nil)
	more := l.body(index)
	j.link.read(func(session) { _ = j.snapshot.Reload() }) // loop.enter reports a mismatch
	j.checkGPU(j.state.resident.Err())
	return more
}

// body calls the body of the user's loop with the batch of the given index.
func (l *loop) body(index int) bool {
	j, r := l.job, &l.pass.record
	epoch, seed := r.EpochsBefore+r.Epoch, index
	if l.order == nil || l.order.epoch != epoch {
		l.order = &order{epoch: epoch, length: l.samples}
	}
	if l.kind == sharded {
		seed = index*j.size + j.rank
	}
	b := j.newBatch(index, l.batchSize, l.order, seed)
	b.Epoch, b.Step, b.Discarded = r.Epoch, r.Step, l.pass.repeated || l.pass.padding
	return l.yield(index, b)
}

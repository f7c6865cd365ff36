package dist

import "iter"

// Validation returns an iterator over this rank's share of the batches of a validation set, given its number of
// samples and the batch size. An incomplete last batch is dropped. Ranks may get different numbers of batches, or
// none, so combine their results with Mean after the loop.
//
// Validation may be called between loops or inside one. It counts neither as steps nor as an epoch. Gradients that
// its body computes are dropped, so the body may run the training graph. A process that is Replaying gets at most
// one batch, which is marked as discarded.
func (j *Job) Validation(samples, size int) iter.Seq2[int, Batch] {
	return func(yield func(int, Batch) bool) {
		j.checkCollective("job.Validation")
		if size < 1 || samples < size {
			j.refuse("job.Validation(%d samples, size %d): want 1 <= size <= samples", samples, size)
		}
		if rest := samples % size; rest > 0 {
			j.note("note: validation leaves out %d of %d samples, which do not fill a batch of %d", rest, samples, size)
			j.link.read(j.printNotes)
		}
		j.join()
		j.validating = true
		defer func() { j.validating = false }()
		defer j.state.restoreGradients(j.state.saveGradients())
		o := &order{epoch: -1, length: samples}
		for index := j.rank; index < samples/size && (j.rank < j.size || j.replaying()); index += j.size {
			b := j.newBatch(index, size, o, index)
			b.Discarded = j.replaying()
			if !yield(index, b) || b.Discarded {
				return
			}
		}
	}
}

package dist

// progress is the position in the user's program at which training continues: the loop, the epoch and the batch.
type progress struct {
	Step    int // completed steps, in all loops
	Updates int // steps in which a solver was called
	Loop    int // the number of the loop, from 1; 0 before the first

	Samples, BatchSize, Epochs int // the loop's arguments; Samples is that of the largest shard

	Epoch, Batch int // the next batch
	EpochsBefore int // epochs in earlier loops
	Ranks        int // world size of the last step

	loopDetails

	// Checkpoints don't hold the remaining fields.

	Serial  int  // orders the snapshots of one step
	Resumed bool // the snapshot is a checkpoint that has not been adapted to this run's settings yet
	OwnData bool // Job.SkipDataCheck is set
	// Left is set if the program has left the loop early. It may have done so on an error, so a resumed program
	// decides again, in a repetition of the pass.
	Left bool
}

// loopDetails holds the fields of progress that checkpoints store as JSON. A checkpoint may lack them.
type loopDetails struct {
	Shards   []int       `json:"shards,omitempty"`    // each rank's number of samples, in a loop over Job.Shard
	Implicit bool        `json:"implicit,omitempty"`  // the loop is one call of Solver.Step outside any other loop
	NoUpdate bool        `json:"no_update,omitempty"` // the loop has not called a solver yet
	Last     *passRecord `json:"last,omitempty"`      // the last pass, which may belong to the previous loop

	// ImplicitRanks is the world size of the implicit loops so far, or 0. Their number depends on it.
	ImplicitRanks int `json:"implicit_ranks,omitempty"`

	// A loop that calls no solver and leaves no gradients is an evaluation, and does not count as training epochs.
	EvalEpochs  int `json:"eval_epochs,omitempty"`  // the epochs of such loops in EpochsBefore
	EvalSamples int `json:"eval_samples,omitempty"` // Samples of the last such loop, until a loop trains on as many
}

// counters returns pointers to the fields of p that checkpoints store as integers, in their stored order.
func (p *progress) counters() []*int {
	return []*int{&p.Step, &p.Updates, &p.Loop, &p.Samples, &p.BatchSize, &p.Epochs, &p.Epoch, &p.Batch, &p.EpochsBefore, &p.Ranks}
}

// loopEnded reports whether the loop has no more steps.
func (p progress) loopEnded() bool { return p.Left || p.Epoch >= p.Epochs }

// batches returns the number of batches in an epoch.
func (p progress) batches() int { return p.Samples / p.BatchSize }

// stride returns how far a step on the given number of ranks advances p.Batch.
func (p progress) stride(ranks int) int {
	if p.Shards != nil || p.Implicit {
		return 1
	}
	return ranks
}

// batchOf returns the index of a rank's batch in the next step. If the epoch has no batch left for the rank, busy
// is false and index is that of another valid batch.
func (p progress) batchOf(rank, ranks int) (index int, busy bool) {
	switch {
	case p.Implicit:
		return 0, rank < ranks
	case p.Shards != nil && rank < len(p.Shards) && p.Batch < p.Shards[rank]/p.BatchSize:
		return p.Batch, true
	case p.Shards != nil:
		return 0, false
	case rank < ranks && p.Batch+rank < p.batches():
		return p.Batch + rank, true
	}
	return p.Batch, false
}

// advance returns the position after one more step on the given number of ranks.
func (p progress) advance(ranks int, updated bool) progress {
	p.Step, p.Ranks = p.Step+1, ranks
	if p.Batch += p.stride(ranks); p.Batch >= p.batches() {
		p.Epoch, p.Batch = p.Epoch+1, 0
	}
	if updated {
		p.Updates, p.NoUpdate = p.Updates+1, false
	}
	if updated && p.EvalSamples == p.Samples {
		p.EvalSamples = 0
	}
	return p
}

// nextLoop returns the position at the start of the next loop, without that loop's arguments. accumulates says
// whether the current loop has left gradients for a later update.
func (p progress) nextLoop(accumulates bool) progress {
	if !p.Implicit {
		epochs := p.Epoch + min(p.Batch, 1)
		p.EpochsBefore += epochs
		if p.NoUpdate && !accumulates {
			p.EvalEpochs, p.EvalSamples = p.EvalEpochs+epochs, p.Samples
		}
	}
	p.Loop, p.Epoch, p.Batch, p.Left, p.NoUpdate, p.Shards = p.Loop+1, 0, 0, false, true, nil
	return p
}

// trainingEpoch returns the number of the next step's epoch for reports and --stop-after, counted from 1 through
// all loops. It returns 0 if the epoch is unknown.
func (p progress) trainingEpoch() int {
	switch before := p.EpochsBefore - p.EvalEpochs; {
	case p.Implicit:
		return 0
	case p.NoUpdate && p.Samples == p.EvalSamples && before > 0: // an evaluation belongs to the epoch before it
		return before
	default:
		return before + p.Epoch + 1
	}
}

func ceilDiv(a, b int) int { return (a + b - 1) / b }

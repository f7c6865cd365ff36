package worker

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/kernels/optim"
	"github.com/gorun-ml/gorun/worker/internal/segment"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// An updateLog records an optimizer step so that it can be executed in pieces.
type updateLog interface {
	optim.Unit
	segment.Work
	Reset()
}

var errGivenUp = fmt.Errorf("another rank on this host abandoned the step: %w", transport.ErrAborted)

// commit applies a change to the shared state. It is collective on the host:
//
//	barrier   all ranks know the full change and have stopped reading the state
//	decide    the first rank commits the change, or aborts it if its barrier failed
//	write     each rank writes its share, with a barrier after each phase
//
// An error means that nothing changed on any rank. A committed change takes effect even if a rank is lost while it
// is being written. In that case h.interrupted is set, and a surviving rank completes the change at the start of
// the next generation. The gradients that it needs stay valid until then, because the memory pool does not free
// their buckets.
func (h *hostState) commit(work [segment.Phases]segment.Work) error {
	c := &h.change
	if generation := h.session.gen.ID; c.Generation != generation {
		*c = segment.Change{Generation: generation}
	}
	c.Turn, c.Writers, c.Work = c.Turn+1, min(h.local.Size(), segment.MostWriters), work
	err := h.barrier()
	if !h.segment.Decide(c, err == nil) {
		return cmp.Or(err, errGivenUp)
	}
	h.unfinished = true
	for phase := 0; phase < len(work) && err == nil; phase++ {
		if work[phase] == nil {
			continue
		}
		if err = fencedOut(h.segment.Write(c, phase, h.local.Rank())); err == nil {
			err = h.barrier()
		}
	}
	h.unfinished, h.interrupted = err != nil, err
	return nil
}

// fencedOut converts segment.ErrFenced, which means that a later generation has taken over the shared state, into
// errSuperseded, which ends this generation.
func fencedOut(err error) error {
	if errors.Is(err, segment.ErrFenced) {
		return errSuperseded
	}
	return err
}

// barrier waits for the other ranks of the host.
func (h *hostState) barrier() error {
	if h.local.Size() == 1 {
		return nil
	}
	doing := &h.session.p.doing
	doing.Set(steptime.Waits)
	defer doing.Set(steptime.Works)
	return h.local.Barrier()
}

// broken returns an error if the last update of the host's shared state is committed but only partly written. The
// state must not be read in that case.
func (h *hostState) broken() error {
	if h == nil {
		return nil
	}
	return h.interrupted
}

// apply runs an optimizer step on the host's shared state. Each rank first records all of the step's updates in
// h.log, without executing them. The ranks then commit them, together with the update of the weights' moving
// average.
func (h *hostState) apply(x *stepper, rate, factor float64) (err error) {
	h.before = h.before[:0]
	for _, t := range h.counters {
		h.before = append(h.before, t.Data.Bytes...)
	}
	h.log.Reset()
	if rows := x.reducer.Rows(); rows == nil {
		err = update(x.st.Optimizer, rate, factor, x.params, x.reducer.Grads())
	} else if err = x.st.Optimizer.(SparseOptimizer).StepRows(rate, factor, x.params, x.reducer.Grads(), rows); err != nil {
		err = fmt.Errorf("optimizer: %w", err)
	}
	if err == nil {
		err = h.commit([...]segment.Work{h.log, h.averageUpdate(x.st)})
	}
	if err != nil {
		before := h.before
		for _, t := range h.counters {
			before = before[copy(t.Data.Bytes, before):]
		}
	}
	return err
}

// skip updates the shared moving average of the weights, for a step that is about to be skipped because it is not
// finite. If the update fails, skip decrements the counts of skipped steps, which already include this step.
func (h *hostState) skip(st *State) error {
	if h == nil || st.average == nil {
		return nil
	}
	err := h.commit([...]segment.Work{nil, h.averageUpdate(st)})
	if err != nil {
		st.bad.row--
		st.bad.skipped--
	}
	return err
}

// averageUpdate returns the work that updates the shared moving average of the weights for the current step, or nil
// if there is no average.
func (h *hostState) averageUpdate(st *State) segment.Work {
	if st.average == nil {
		return nil
	}
	h.follows = blending{to: h.numbers(h.average, h.block), from: h.numbers(0, h.block), share: st.averageShare(st.step + 1)}
	return &h.follows
}

// keepBest commits a copy of the weights if the validation metrics are the best so far. It runs before the metrics
// are recorded, so that a new best result is never recorded without its weights.
func (h *hostState) keepBest(st *State, values []float64) error {
	r := st.record
	if h == nil || !r.KeepBest {
		return nil
	}
	trial := record{
		Validation: r.Validation, names: r.names, counts: slices.Clone(r.counts),
		last: slices.Clone(r.last), best: slices.Clone(r.best), since: r.since,
	}
	if !trial.absorb(values) {
		return nil
	}
	from := 0
	if st.averaged() != nil {
		from = h.average
	}
	return h.commit([...]segment.Work{&blending{to: h.numbers(h.best, h.block), from: h.numbers(from, h.block), copies: true}, nil})
}

// A blending is a segment.Work that copies or interpolates weights in shared memory. It computes:
//
//	to = from                    if copies is set
//	to += share * (from - to)    otherwise
type blending struct {
	to, from []float32
	share    float32
	copies   bool
}

func (b *blending) Pieces() int { return (len(b.to) + optim.PieceLength - 1) / optim.PieceLength }

func (b *blending) Changes(piece int) [3][]float32 {
	lo := piece * optim.PieceLength
	return [3][]float32{b.to[lo:min(lo+optim.PieceLength, len(b.to))]}
}

func (b *blending) Run(piece int) {
	to, from := b.Changes(piece)[0], b.from[piece*optim.PieceLength:]
	if b.copies {
		copy(to, from)
		return
	}
	approach(to, from[:len(to)], b.share)
}

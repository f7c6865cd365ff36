package worker

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/internal/segment"
	"github.com/gorun-ml/gorun/kernels/optim"
)

// updateLog takes down an optimizer's step, to be done in pieces.
type updateLog interface {
	optim.Unit
	segment.Work
	Reset()
}

var errGivenUp = fmt.Errorf("another rank of this host has given up the step: %w", transport.ErrAborted)

// commit changes the shared state. It is collective on the host:
//
//	barrier   all ranks know the whole change, and read the state no more
//	decide    the first rank to say so commits it, or aborts it where its barrier has failed
//	write     each rank its share, with a barrier after each phase
//
// An error means that nothing has changed, for any rank. Once it is committed the change counts, also where a
// rank is lost. Then interrupted says so, and a survivor completes it when the next generation begins. Until then
// gradients stay where they are, because the pool keeps its buckets.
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

// fencedOut makes the refusal of a write the end of a generation.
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
	doing.set(waits)
	defer doing.set(works)
	return h.local.Barrier()
}

// broken is why the last change is committed and not complete. Nothing may read the state then.
func (h *hostState) broken() error {
	if h == nil {
		return nil
	}
	return h.interrupted
}

// apply has the optimizer log its whole step on every rank, and commits it with the average's.
func (h *hostState) apply(x *stepper, rate, factor float64) (err error) {
	h.before = h.before[:0]
	for _, t := range h.counters {
		h.before = append(h.before, t.Data.Bytes...)
	}
	h.log.Reset()
	if rows := x.sparse.rows(); rows == nil {
		err = update(x.st.Optimizer, rate, factor, x.params, x.buckets.grads)
	} else if err = x.st.Optimizer.(Lazy).StepRows(rate, factor, x.params, x.buckets.grads, rows); err != nil {
		err = fmt.Errorf("optimizer: %w", err)
	}
	if err == nil {
		err = h.commit([...]segment.Work{h.log, h.following(x.st)})
	}
	if err != nil {
		before := h.before
		for _, t := range h.counters {
			before = before[copy(t.Data.Bytes, before):]
		}
	}
	return err
}

// skip moves the average for a step that is about to be left out, and was counted as such.
func (h *hostState) skip(st *State) error {
	if h == nil || st.average == nil {
		return nil
	}
	err := h.commit([...]segment.Work{nil, h.following(st)})
	if err != nil {
		st.bad.row--
		st.bad.skipped--
	}
	return err
}

// following is what the step under way does to the average, if there is one.
func (h *hostState) following(st *State) segment.Work {
	if st.average == nil {
		return nil
	}
	h.follows = blending{to: h.numbers(h.average, h.block), from: h.numbers(0, h.block), share: st.averageShare(st.step + 1)}
	return &h.follows
}

// keepBest commits the copy of the best weights, if a validation's values are the best. It comes before the
// record takes them in, which must not happen without the copy.
func (h *hostState) keepBest(st *State, values []float64) error {
	r := st.record
	if h == nil || !r.KeepBest {
		return nil
	}
	trial := record{Validation: r.Validation, names: r.names, counts: slices.Clone(r.counts), last: slices.Clone(r.last), best: slices.Clone(r.best), since: r.since}
	if !trial.absorb(values) {
		return nil
	}
	from := 0
	if st.averaged() != nil {
		from = h.average
	}
	return h.commit([...]segment.Work{&blending{to: h.numbers(h.best, h.block), from: h.numbers(from, h.block), copies: true}, nil})
}

// blending moves numbers towards others by a share of the way, or copies those.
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

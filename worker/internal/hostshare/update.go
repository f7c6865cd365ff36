package hostshare

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/kernels/optim"
	"github.com/gorun-ml/gorun/worker/internal/segment"
	"github.com/gorun-ml/gorun/worker/internal/shardstore"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

var errGivenUp = fmt.Errorf("another rank on this host abandoned the step: %w", transport.ErrAborted)

// commit applies a change to the shared state. It is collective on the host:
//
//	barrier   all ranks know the full change and have stopped reading the state
//	decide    the first rank commits the change, or aborts it if its barrier failed
//	write     each rank writes its share, with a barrier after each phase
//
// An error means that nothing changed on any rank. A committed change takes effect even if a rank is lost while it
// is being written. In that case Interrupted returns an error, and Join completes the change in the next generation.
// The gradients that it needs must stay valid until then.
func (h *State) commit(work [segment.Phases]segment.Work) error {
	c := &h.change
	if c.Generation != h.generation {
		*c = segment.Change{Generation: h.generation}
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
		if err = h.explain(h.segment.Write(c, phase, h.local.Rank())); err == nil {
			err = h.barrier()
		}
	}
	h.unfinished, h.interrupted = err != nil, err
	return nil
}

// explain replaces segment.ErrFenced with Config.Fenced.
func (h *State) explain(err error) error {
	if errors.Is(err, segment.ErrFenced) {
		return h.fenced
	}
	return err
}

// barrier waits for the other ranks of the host.
func (h *State) barrier() error {
	if h.local.Size() == 1 {
		return nil
	}
	h.activity.Set(steptime.Waits)
	defer h.activity.Set(steptime.Works)
	return h.local.Barrier()
}

// Interrupted returns an error if the last change is committed but only partly written. The state must not be read
// in that case. It returns nil for a nil State.
func (h *State) Interrupted() error {
	if h == nil {
		return nil
	}
	return h.interrupted
}

// Update applies an optimizer step to the shared state. It first calls optimize, which must either run the
// optimizer, and so record the update in h.Log, or do nothing for a skipped step. It then commits that update, and
// moves the averaged weights toward the new weights by the fraction share. An error means that nothing changed. It
// is collective on the host.
func (h *State) Update(optimize func() error, share float32) error {
	h.before = h.before[:0]
	for _, t := range h.counters {
		h.before = append(h.before, t.Data.Bytes...)
	}
	h.Log.Reset()
	work := [...]segment.Work{h.Log, nil}
	if at, kept := h.sections[shardstore.Average]; kept {
		h.averaging = blending{to: h.floats(at, h.block), from: h.floats(0, h.block), share: share}
		work[1] = &h.averaging
	}
	err := optimize()
	if err == nil {
		err = h.commit(work)
	}
	for before, i := h.before, 0; err != nil && i < len(h.counters); i++ {
		before = before[copy(h.counters[i].Data.Bytes, before):]
	}
	return err
}

// KeepBest saves the given version of the weights (trained or averaged) as the best weights so far. It is
// collective on the host.
func (h *State) KeepBest(from shardstore.Version) error {
	to := h.floats(h.sections[shardstore.Best], h.block)
	return h.commit([...]segment.Work{&blending{to: to, from: h.floats(h.sections[from], h.block), copies: true}, nil})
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
	shardstore.Approach(to, from[:len(to)], b.share)
}

package worker

import (
	"errors"
	"fmt"
	"runtime/debug"
	"slices"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/internal/segment"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/optim"
)

// Relocatable is a Model or an Optimizer whose numbers can lie in other memory, as State.ShareState needs.
type Relocatable interface {
	// Relocate calls move with each parameter, or each float32 tensor that Init has returned, and uses what
	// move returns from now on. That has the values already. A Model's Rows is 0 afterwards.
	Relocate(move func([]float32) []float32) error
}

// hostState is the one copy of the state that the ranks of a host share. Each sees it through a window:
//
//	[ parameters | their average | the best ones | moments ]
//
// The first three are laid out alike. All else is each rank's own: counters, buffers, Extra.
type hostState struct {
	params        int   // how many the model has
	block         int   // bytes of them
	average, best int   // where those begin; 0 for none
	bytes         int   // of the window
	at            []int // where each of State.all begins; -1 for a rank's own
	own           []Tensor
	counters      []Tensor // of the optimizer

	window  segment.Window
	segment *segment.Segment // that the window shows; nil before a rank has its state, and after Run

	session *Session
	local   *collective.Comm // the ranks of this host

	log         updateLog
	follows     blending
	change      segment.Change // the last one
	unfinished  bool           // it is committed, and not known to be complete
	interrupted error          // why
	before      []byte         // the counters
}

// checkShared refuses what ShareState can't do.
func (st *State) checkShared() error {
	_, model := st.Model.(Relocatable)
	_, optimizer := st.Optimizer.(Relocatable)
	_, moves := st.Optimizer.(Movable)
	switch {
	case !st.ShareState:
		return nil
	case !segment.Supported:
		return BadInput(errors.New("worker.State: ShareState needs Linux: leave it out"))
	case st.divided():
		return clash("ShareState", "Split or Stages")
	case st.ShardOptimizer:
		return clash("ShareState", "ShardOptimizer")
	case st.ShardParameters:
		return clash("ShareState", "ShardParameters")
	case !model:
		return clash("ShareState", fmt.Sprintf("a model of type %T, which is not Relocatable", st.Model))
	case !optimizer || !moves:
		return clash("ShareState", fmt.Sprintf("an optimizer of type %T, which is not Movable and Relocatable", st.Optimizer))
	}
	return nil
}

// shareAmongHost lays out the window of a state that has its tensors, if ShareState asks for one.
func (st *State) shareAmongHost() error {
	if !st.ShareState {
		return nil
	}
	h := &hostState{params: len(st.Model.Params()), log: new(optim.Log)}
	places := map[*byte]int{}
	place := func(tensors []Tensor) (begin int) {
		const cacheLine = 64
		begin = h.bytes
		for _, t := range tensors {
			if n := len(t.Data.Bytes); n > 0 && t.Data.Type == kernels.Float32 {
				places[&t.Data.Bytes[0]] = h.bytes
				h.bytes += (n + cacheLine - 1) &^ (cacheLine - 1)
			}
		}
		h.bytes = segment.Pages(h.bytes)
		return begin
	}
	place(st.model[:h.params])
	h.block = h.bytes
	if st.average != nil {
		h.average = place(st.average[:h.params])
	}
	if st.best != nil {
		h.best = place(st.best[:h.params])
	}
	place(st.optimizer)
	for _, t := range st.all {
		at, shared := 0, false
		if len(t.Data.Bytes) > 0 {
			at, shared = places[&t.Data.Bytes[0]]
		}
		if !shared {
			at, h.own = -1, append(h.own, t)
		}
		h.at = append(h.at, at)
	}
	h.counters = slices.DeleteFunc(slices.Clone(st.optimizer), func(t Tensor) bool { return t.Data.Type == kernels.Float32 })
	st.host = h
	return st.hold(h, "ShareState")
}

// shared is how many of the model's tensors a host has once: they come first. A nil hostState has none.
func (h *hostState) shared() int {
	if h == nil {
		return 0
	}
	return h.params
}

// found puts this rank's values into a new segment, which only it knows yet.
func (h *hostState) found(st *State) error {
	fresh, err := segment.Create(h.bytes, func(data []byte) error {
		for i, t := range st.all {
			if h.at[i] >= 0 {
				copy(data[h.at[i]:], t.Data.Bytes)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return h.adopt(st, fresh)
}

// adopt has the window show another segment, which it takes over.
func (h *hostState) adopt(st *State, next *segment.Segment) (err error) {
	old, first := h.segment, h.window.Bytes == nil
	if first {
		h.window, err = segment.Reserve(h.bytes)
	}
	if err == nil {
		err = h.window.Show(next, 0, h.bytes)
	}
	if err != nil {
		return errors.Join(err, next.Close())
	}
	h.segment, h.unfinished = next, false
	st.Optimizer.(Movable).RunOn(h.log)
	if first {
		const worthACollection = 1 << 20
		err = h.relocate(st)
		if h.block >= worthACollection {
			debug.FreeOSMemory() // the initial values
		}
	}
	return errors.Join(err, old.Close(), h.fence())
}

// relocate has model, optimizer and state use the window in place of their own memory.
func (h *hostState) relocate(st *State) error {
	places := map[*float32]int{}
	for i, t := range st.all {
		if h.at[i] >= 0 {
			places[&kernels.As[float32](t.Data)[0]] = h.at[i]
		}
	}
	move := func(x []float32) []float32 {
		if len(x) > 0 {
			if at, shared := places[&x[0]]; shared {
				return h.numbers(at, 4*len(x))
			}
		}
		return x
	}
	err := errors.Join(st.Model.(Relocatable).Relocate(move), st.Optimizer.(Relocatable).Relocate(move))
	for _, tensors := range [][]Tensor{st.all, st.model, st.optimizer, st.average, st.best} {
		for i, t := range tensors {
			if t.Data.Type == kernels.Float32 {
				tensors[i].Data = kernels.Of(move(kernels.As[float32](t.Data)))
			}
		}
	}
	return err
}

func (h *hostState) numbers(at, bytes int) []float32 {
	return kernels.As[float32](kernels.Vector{Type: kernels.Float32, Bytes: h.window.Bytes[at:][:bytes:bytes]})
}

// close ends the sharing when Run returns: what the program writes to its model from now on is its own.
func (h *hostState) close(st *State) error {
	if h == nil || h.segment == nil {
		return nil
	}
	if h.unfinished {
		st.ready, st.torn = false, true
	}
	st.Optimizer.(Movable).RunOn(new(optim.Processor))
	err := errors.Join(h.window.Keep(h.segment), h.segment.Close())
	h.segment, h.unfinished, h.change = nil, false, segment.Change{}
	return err
}

// substitute has the model use the averaged or the best weights, until it is called again with undo. Other ranks
// go on reading theirs, so parameters are not exchanged: the window shows the others in their place.
func (st *State) substitute(w weights, undo bool) error {
	h := st.host
	w[h.shared():].swap(st.model[h.shared():])
	switch {
	case h == nil:
		return nil
	case undo:
		return h.window.Show(h.segment, 0, h.block)
	case st.best != nil && &w[0] == &st.best[0]:
		return h.window.Show(h.segment, h.best, h.block)
	}
	return h.window.Show(h.segment, h.average, h.block)
}

// Every rank sees the whole state, so most moments of a holding need nothing.

func (h *hostState) layout() string                         { return "one copy of the state a host\n" }
func (h *hostState) equip(*stepper) error                   { return nil }
func (h *hostState) handOver(*collective.Comm, []int) error { return nil }
func (h *hostState) missing() string                        { return "" }

package worker

import (
	"errors"
	"fmt"
	"runtime/debug"
	"slices"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/optim"
	"github.com/gorun-ml/gorun/worker/internal/segment"
)

// Relocatable is a Model or an Optimizer whose tensors can be moved to other memory. State.ShareState requires it.
type Relocatable interface {
	// Relocate moves tensors to other memory: a Model's parameters, or the float32 tensors that an Optimizer's Init
	// returned. It calls move for each tensor, and from then on uses the returned slice, which already contains the
	// values. A Model must be compiled again afterwards, and its Rows method returns 0 until then.
	Relocate(move func([]float32) []float32) error
}

// hostState is the single copy of the training state that the ranks of a host share. Each rank maps it into a fixed
// address range, called its window:
//
//	[ parameters | their moving average | best parameters so far | optimizer moments ]
//
// The first three sections have the same layout. Counters, buffers and State.Extra are private to each rank.
type hostState struct {
	params        int   // number of model parameters
	block         int   // their size in bytes
	average, best int   // section offsets; 0 if absent
	bytes         int   // size of the window
	at            []int // offset of each tensor of State.all; -1 if private
	own           []Tensor
	counters      []Tensor // of the optimizer

	window  segment.Window
	segment *segment.Segment // mapped by the window; nil before the rank has its state, and after Run

	session *Session
	local   *collective.Comm // the ranks of this host

	log         updateLog
	follows     blending
	change      segment.Change // the latest change
	unfinished  bool           // change is committed but may be incomplete
	interrupted error          // why change was interrupted
	before      []byte         // the counters before the step
}

// checkShared rejects configurations that ShareState does not support.
func (st *State) checkShared() error {
	_, model := st.Model.(Relocatable)
	_, optimizer := st.Optimizer.(Relocatable)
	_, moves := st.Optimizer.(DeviceOptimizer)
	switch {
	case !st.ShareState:
		return nil
	case !segment.Supported:
		return BadInput(errors.New("worker.State: ShareState needs Linux: remove it"))
	case st.divided():
		return incompatible("ShareState", "Split or Stages")
	case st.ShardOptimizer:
		return incompatible("ShareState", "ShardOptimizer")
	case st.ShardParameters:
		return incompatible("ShareState", "ShardParameters")
	case !model:
		return incompatible("ShareState", fmt.Sprintf("a model of type %T, which is not Relocatable", st.Model))
	case !optimizer || !moves:
		return incompatible("ShareState", fmt.Sprintf("an optimizer of type %T, which is not a DeviceOptimizer and Relocatable", st.Optimizer))
	}
	return nil
}

// shareAmongHost computes where each tensor goes in the memory that the ranks of a host share, if ShareState is
// set. The state's tensors must exist.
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
	return st.setPartitioning(h, "ShareState")
}

// shared returns the number of leading model tensors that are shared per host. It is 0 for a nil hostState.
func (h *hostState) shared() int {
	if h == nil {
		return 0
	}
	return h.params
}

// createSegment copies this rank's parameters and moments into a new shared-memory segment, which no other rank has
// opened yet, and switches the state to it.
func (h *hostState) createSegment(st *State) error {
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

// adopt switches this rank to the state in the given shared-memory segment. It maps the segment at the state's
// fixed addresses, and takes ownership of it.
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
	st.Optimizer.(DeviceOptimizer).RunOn(h.log)
	if first {
		const worthACollection = 1 << 20
		err = h.relocate(st)
		if h.block >= worthACollection {
			debug.FreeOSMemory() // release the initial values
		}
	}
	return errors.Join(err, old.Close(), h.fence())
}

// relocate switches the tensors of the model, the optimizer and st from private memory to the host's shared memory.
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

// close stops sharing when Run returns. Later writes to the model are private to this process.
func (h *hostState) close(st *State) error {
	if h == nil || h.segment == nil {
		return nil
	}
	if h.unfinished {
		st.ready, st.torn = false, true
	}
	st.Optimizer.(DeviceOptimizer).RunOn(new(optim.Processor))
	err := errors.Join(h.window.Keep(h.segment), h.segment.Close())
	h.segment, h.unfinished, h.change = nil, false, segment.Change{}
	return err
}

// substitute switches the model to w, the averaged or the best weights. A second call with undo set switches it
// back. Under ShareState, other ranks may still be reading the shared parameters, so substitute changes this rank's
// memory mapping instead of swapping the values.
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

// Every rank sees the full state, so most partitioning hooks do nothing.

func (h *hostState) layout() string                         { return "one copy of the state a host\n" }
func (h *hostState) initStepper(*stepper) error             { return nil }
func (h *hostState) handOver(*collective.Comm, []int) error { return nil }
func (h *hostState) missing() string                        { return "" }

// Package hostshare keeps one copy of the parameters and the optimizer's moments per host, in shared memory. Each rank
// maps that copy into a fixed address range, its window, and computes a share of each update:
//
//	[ parameters | their moving average | best parameters so far | optimizer moments ]
//
// The first three sections have the same layout. Counters and buffers are private to each rank.
package hostshare

import (
	"context"
	"errors"
	"runtime/debug"
	"slices"
	"unsafe"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/optim"
	"github.com/gorun-ml/gorun/worker/internal/segment"
	"github.com/gorun-ml/gorun/worker/internal/shardstore"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// Config describes the state to share.
type Config struct {
	Params, Average, Best []tensor.Tensor // the last two may be nil
	Optimizer             []tensor.Tensor // its float32 tensors are shared, and the others are counters
	// Relocate is called once, when the state moves to shared memory. It must replace each reference to the shared
	// tensors with what move returns for it.
	Relocate func(move func([]float32) []float32) error
	// Fenced is the error to return if a later generation has taken over the shared memory.
	Fenced error
}

// A Log records the operations of an optimizer step instead of executing them, so that the ranks of a host can each
// execute a part of the step.
type Log interface {
	optim.Unit
	segment.Work
	Reset()
}

// A State is one rank's handle to the parameters and optimizer state that the ranks of its host keep in shared
// memory.
type State struct {
	// Log is the unit on which the optimizer must run.
	Log Log

	relocate func(move func([]float32) []float32) error
	fenced   error
	shared   []placed
	counters []tensor.Tensor
	sections map[shardstore.Version]int // offsets in the window of the versions that are kept
	block    int                        // size of each version in bytes
	bytes    int                        // size of the window

	window  segment.Window
	segment *segment.Segment // mapped by the window; nil before the rank has its state, and after Close

	// The current generation.
	ctx        context.Context
	generation uint64
	world      *collective.Comm
	local      *collective.Comm // the ranks of this host
	activity   *steptime.Activity

	averaging   blending
	change      segment.Change // the latest change
	unfinished  bool           // change is committed but may be incomplete
	interrupted error          // why change was interrupted
	before      []byte         // the counters before the step
}

// placed is a tensor in the host's shared memory, with its byte offset there.
type placed struct {
	values []float32
	at     int
}

// New lays out the shared state. The tensors stay in private memory until Create or Adopt is called.
func New(c Config) *State {
	h := &State{Log: new(optim.Log), relocate: c.Relocate, fenced: c.Fenced, sections: map[shardstore.Version]int{shardstore.Trained: 0}}
	h.place(c.Params)
	h.block = h.bytes
	if c.Average != nil {
		h.sections[shardstore.Average] = h.place(c.Average)
	}
	if c.Best != nil {
		h.sections[shardstore.Best] = h.place(c.Best)
	}
	h.place(c.Optimizer)
	h.counters = slices.DeleteFunc(slices.Clone(c.Optimizer), func(t tensor.Tensor) bool { return t.Data.Type == kernels.Float32 })
	return h
}

// place lays out the float32 tensors among the given ones as a new section at the end of the shared memory, and
// returns the section's byte offset.
func (h *State) place(tensors []tensor.Tensor) (begin int) {
	const cacheLine = 64
	begin = h.bytes
	for _, t := range tensors {
		if n := len(t.Data.Bytes); n > 0 && t.Data.Type == kernels.Float32 {
			h.shared = append(h.shared, placed{kernels.As[float32](t.Data), h.bytes})
			h.bytes += (n + cacheLine - 1) &^ (cacheLine - 1)
		}
	}
	h.bytes = segment.Pages(h.bytes)
	return begin
}

// Counters returns the optimizer's tensors that are private to each rank.
func (h *State) Counters() []tensor.Tensor { return h.counters }

// Shares reports whether t is one of the shared tensors. A nil State shares none.
func (h *State) Shares(t tensor.Tensor) bool {
	return h != nil && len(t.Data.Bytes) > 0 && h.find(unsafe.Pointer(&t.Data.Bytes[0])) >= 0
}

func (h *State) find(first unsafe.Pointer) int {
	return slices.IndexFunc(h.shared, func(p placed) bool { return unsafe.Pointer(&p.values[0]) == first })
}

// Create copies this rank's parameters and optimizer state into new shared memory, and makes the rank use that
// copy. No other rank has opened the memory yet.
func (h *State) Create() error {
	fresh, err := segment.Create(h.bytes, func(data []byte) error {
		for _, p := range h.shared {
			copy(data[p.at:], kernels.Of(p.values).Bytes)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return h.Adopt(fresh)
}

// Adopt makes this rank use the parameters and optimizer state in the shared memory next, and takes ownership of
// next. It does nothing if next is nil.
func (h *State) Adopt(next *segment.Segment) (err error) {
	if next == nil {
		return nil
	}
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
	if first {
		err = h.moveToWindow()
	}
	return errors.Join(err, old.Close(), h.fence())
}

// moveToWindow repoints the model's and the optimizer's tensors from private memory to the address range where the
// shared memory is mapped.
func (h *State) moveToWindow() error {
	err := h.relocate(func(x []float32) []float32 {
		if i := h.find(unsafe.Pointer(unsafe.SliceData(x))); i >= 0 && len(x) > 0 {
			return h.floats(h.shared[i].at, 4*len(x))
		}
		return x
	})
	for i, p := range h.shared {
		h.shared[i].values = h.floats(p.at, 4*len(p.values))
	}
	const worthACollection = 1 << 20
	if h.block >= worthACollection {
		debug.FreeOSMemory() // release the initial values
	}
	return err
}

func (h *State) floats(at, bytes int) []float32 {
	return kernels.As[float32](kernels.Vector{Type: kernels.Float32, Bytes: h.window.Bytes[at:][:bytes:bytes]})
}

// Show makes this rank's model see version v of the weights (trained, averaged or best) as its parameters. Other
// ranks may still be reading the parameters, so Show changes this rank's memory mapping instead of copying values.
func (h *State) Show(v shardstore.Version) error {
	return h.window.Show(h.segment, h.sections[v], h.block)
}

// Close stops sharing. Later writes to the tensors are private to this process. It reports whether their values are
// intact, which they are not if an update was interrupted.
func (h *State) Close() (intact bool, err error) {
	if h.segment == nil {
		return true, nil
	}
	intact, err = !h.unfinished, errors.Join(h.window.Keep(h.segment), h.segment.Close())
	h.segment, h.unfinished, h.change = nil, false, segment.Change{}
	return intact, err
}

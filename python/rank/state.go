package rank

import (
	"encoding/json"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"unsafe"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// Stored describes a tensor of a state snapshot or a restored checkpoint by its memory address, so that Go and
// Python can share it without copying.
type Stored struct {
	Name  string       `json:"name"`
	Type  kernels.Type `json:"type"`
	Shape []int        `json:"shape"`
	At    uintptr      `json:"at"`
	Bytes int          `json:"bytes"`
	// Owner is the rank whose private state the tensor is, or nil if the tensor is replicated. It is nil in
	// News.Restored.
	Owner *int `json:"owner,omitempty"`
}

// objects is the name of the tensor in which a snapshot of a Python program's state stores all of its non-tensor
// values.
const objects = "python.objects"

// firstPrivate is the name of rank 0's private tensor, in a snapshot of a script whose ranks have private state.
const firstPrivate = "rank0.state"

// state holds the latest snapshot of the Python program's training state, and any tensors restored from a
// checkpoint. The program owns the snapshot's memory.
type state struct {
	held  bool
	steps int
	table []byte   // JSON table of the tensors, parsed only to write a checkpoint
	rows  []Stored // table, as Tensors last parsed it

	restored []Stored
	pins     runtime.Pinner // pins the memory of restored
}

func (s *state) hold(steps int, table []byte) {
	s.held, s.steps, s.table = len(table) > 0, steps, append(s.table[:0], table...)
	s.release()
}

// release frees the restored checkpoint.
func (s *state) release() {
	s.restored = nil
	s.pins.Unpin()
}

func (s *state) Held() (steps int, ok bool) { return s.steps, s.held }

func (s *state) Tensors() ([]worker.Tensor, error) {
	var all []Stored
	if err := json.Unmarshal(s.table, &all); err != nil {
		return nil, fmt.Errorf("the tensors of a snapshot: %w", err)
	}
	if len(all) == 0 {
		return nil, worker.BadInput(errors.New("--checkpoint: gorun cannot access the values of a custom State: " +
			"keep them in an ObjectState or a TorchState"))
	}
	s.rows = all
	tensors := make([]worker.Tensor, len(all))
	for i, t := range all {
		data := unsafe.Slice((*byte)(unsafe.Add(nil, t.At)), t.Bytes)
		tensors[i] = worker.Tensor{Name: t.Name, Shape: t.Shape, Data: kernels.Vector{Type: t.Type, Bytes: data}}
	}
	return tensors, nil
}

// Owner returns the rank that owns tensor i of the last call to Tensors, or -1 if the tensor is replicated.
func (s *state) Owner(i int) int {
	if owner := s.rows[i].Owner; owner != nil {
		return *owner
	}
	return -1
}

func (s *state) Restore(tensors []worker.Tensor) error {
	if !slices.ContainsFunc(tensors, func(t worker.Tensor) bool { return t.Name == objects || t.Name == firstPrivate }) {
		return fmt.Errorf("%w: it was not written by a Python program: give each program its own directory", checkpoint.ErrMismatch)
	}
	s.release()
	for _, t := range tensors {
		at := unsafe.SliceData(t.Data.Bytes)
		s.pins.Pin(at)
		s.restored = append(s.restored, Stored{t.Name, t.Data.Type, t.Shape, uintptr(unsafe.Pointer(at)), len(t.Data.Bytes), nil})
	}
	return nil
}

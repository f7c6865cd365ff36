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

// Stored is a tensor in memory that doesn't move.
type Stored struct {
	Name  string       `json:"name"`
	Type  kernels.Type `json:"type"`
	Shape []int        `json:"shape"`
	At    uintptr      `json:"at"`
	Bytes int          `json:"bytes"`
}

// objects is the tensor of a snapshot that has all which is no tensor.
const objects = "python.objects"

// state is the program's newest snapshot. Its memory is the program's.
type state struct {
	held  bool
	steps int
	table []byte // JSON of its tensors, which only a checkpoint reads

	restored []Stored
	pins     runtime.Pinner // of restored
}

func (s *state) hold(steps int, table []byte) {
	s.held, s.steps, s.table = len(table) > 0, steps, append(s.table[:0], table...)
	s.release()
}

// release lets go of the checkpoint that was restored.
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
		return nil, worker.BadInput(errors.New("--checkpoint: gorun can't see into a State that saves itself: keep the values in an ObjectState or a TorchState"))
	}
	tensors := make([]worker.Tensor, len(all))
	for i, t := range all {
		data := unsafe.Slice((*byte)(unsafe.Add(nil, t.At)), t.Bytes)
		tensors[i] = worker.Tensor{Name: t.Name, Shape: t.Shape, Data: kernels.Vector{Type: t.Type, Bytes: data}}
	}
	return tensors, nil
}

func (s *state) Restore(tensors []worker.Tensor) error {
	if !slices.ContainsFunc(tensors, func(t worker.Tensor) bool { return t.Name == objects }) {
		return fmt.Errorf("%w: no Python program has written it: give each program a folder of its own", checkpoint.ErrMismatch)
	}
	s.release()
	for _, t := range tensors {
		at := unsafe.SliceData(t.Data.Bytes)
		s.pins.Pin(at)
		s.restored = append(s.restored, Stored{t.Name, t.Data.Type, t.Shape, uintptr(unsafe.Pointer(at)), len(t.Data.Bytes)})
	}
	return nil
}

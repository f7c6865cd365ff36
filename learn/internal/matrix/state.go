package matrix

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"unsafe"

	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/worker"
)

// State holds the arrays that a learner carries from one training step to the next, and that are saved in
// checkpoints. The session refers to the arrays without copying them. So once [State.Step] has stored an array, it
// may be modified only within a later call of Step.
type State struct {
	session *worker.Session
	name    string
	parts   []section
	err     error
}

type section struct {
	name string
	data []byte
}

// Resume returns the checkpointed State of a learner on table t, which is empty on the first run. kind names the
// learner, and settings must list everything else that affects its steps.
func Resume(s *worker.Session, kind string, t *table.Table, settings ...any) *State {
	digest := sha256.Sum256(fmt.Appendln([]byte(t.ID()+" "), settings...))
	return &State{session: s, name: fmt.Sprintf("%s-%x", kind, digest[:8])}
}

// Err returns the first error that Array encountered.
func (st *State) Err() error { return st.err }

// Array registers a named array of n values in the checkpointed state and returns it. It holds the values that the
// last step stored, or zeros on the first run. T must contain no pointers.
func Array[T any](st *State, name string, n int) []T {
	name = st.name + "." + name
	kept, err := st.session.Kept(name)
	if st.err == nil {
		st.err = err
	}
	var zero T
	size := n * int(unsafe.Sizeof(zero))
	if st.err == nil && kept != nil && len(kept) != size {
		st.err = Refuse("the checkpoint has %d bytes for %s, want %d: start without --resume", len(kept), name, size)
	}
	if at := unsafe.Pointer(unsafe.SliceData(kept)); len(kept) == size && uintptr(at)%unsafe.Alignof(zero) == 0 {
		st.parts = append(st.parts, section{name, kept})
		return unsafe.Slice((*T)(at), n)
	}
	array := make([]T, n)
	data := unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(array))), size)
	copy(data, kept)
	st.parts = append(st.parts, section{name, data})
	return array
}

// Drop removes the named array from the checkpointed state, once no later step needs it. Call it within a step.
func (st *State) Drop(name string) {
	st.parts[slices.IndexFunc(st.parts, func(p section) bool { return p.name == st.name+"."+name })].data = nil
}

// Step runs one training step of the session. It calls apply, and then stores the state's arrays in the session for
// checkpoints and recovery. apply must change the arrays identically on all ranks. Step is collective.
func (st *State) Step(apply func() worker.Progress) error {
	return st.session.Sum(nil, func() worker.Progress {
		progress := apply()
		// The session detects changed settings by the name stored last, which must be the name that is requested
		// first.
		for _, p := range slices.Backward(st.parts) {
			st.session.Keep(p.name, p.data)
		}
		return progress
	})
}

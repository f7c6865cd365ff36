package worker

import (
	"slices"

	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// batchSized is a Model whose loss depends on the size of the global batch, as a sum over its samples does.
type batchSized interface {
	// SetBatchSize is called before each step with the number of samples on all ranks.
	SetBatchSize(samples int)
}

// nodeBinder is an Observer with Buffers that the program sets, such as the frozen nodes of a gorgonia graph.
// They are sent, compared and saved like other buffers, but have no averaged or best version.
type nodeBinder interface {
	// BoundNodes refreshes the buffers that the program sets, and returns their names.
	BoundNodes() []string
}

func (st *State) boundNodes() []string {
	if m, ok := st.Model.(nodeBinder); ok {
		return m.BoundNodes()
	}
	return nil
}

// withBoundNodes returns a checkpoint's tensors, got, plus the current values of any program-set buffers (see
// nodeBinder) that it lacks. Checkpoints written by earlier versions of gorun do not contain these buffers.
func (st *State) withBoundNodes(got []checkpoint.Tensor) []checkpoint.Tensor {
	bound := st.boundNodes()
	for _, t := range st.model {
		saved := func(s checkpoint.Tensor) bool { return s.Name == t.Name }
		if slices.Contains(bound, t.Name) && !slices.ContainsFunc(got, saved) {
			got = append(slices.Clip(got), checkpoint.Tensor(t))
		}
	}
	return got
}

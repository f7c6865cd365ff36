package worker

import (
	"slices"

	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// batchSized is a Model whose loss depends on the size of the global batch, for example because the loss is a sum
// over the samples.
type batchSized interface {
	// SetBatchSize is called before each step with the number of samples on all ranks.
	SetBatchSize(samples int)
}

// nodeBinder is a model (see Observer) in which the user's program sets some of the buffers itself, such as the
// frozen nodes of a gorgonia graph. Like other buffers, they are sent to new ranks, compared across ranks and saved
// in checkpoints. They are left out of the averaged weights and the best weights.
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

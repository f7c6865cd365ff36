package worker

import "fmt"

// Staged is a Model of which a rank can have one stage of a pipeline. The network is cut into runs of layers,
// the chunks, which are dealt to the stages in turn: chunk c of stage s is run c × Stages + s.
//
// What a micro-batch leaves to its backward pass lies in a slot. What the methods return is valid until the
// next call of one of them. What they are given may be reused when they return.
type Staged interface {
	Splittable
	// Reserve prepares for so many micro-batches in flight in each chunk, until the next Compile. Apart
	// leaves the gradients of the weights to BackwardWeights.
	Reserve(slots []int, apart bool) error
	// Chunk describes one of this stage's chunks, as it is since the last Compile.
	Chunk(chunk int) Chunk
	// ForwardChunk begins a micro-batch: that of Inputs, Mask and Draw, of which the chunk before has made in.
	// The network's last chunk returns its loss and no output. Observed is what this chunk has seen.
	ForwardChunk(chunk, slot int, in []float32) (out []float32, loss float64, err error)
	// BackwardChunk computes the gradient of the chunk's input from that of its output. Unless they are
	// apart, it calls ready with those of the weights on its way.
	BackwardChunk(chunk, slot int, gradOut []float32, ready func(param int, grad []float32)) (gradIn []float32, err error)
	// BackwardWeights calls ready with the gradients that BackwardChunk has left.
	BackwardWeights(chunk, slot int, ready func(param int, grad []float32)) error
	// PredictChunk is ForwardChunk without training. The network's last chunk returns the outputs, and
	// each row's loss if scored is set.
	PredictChunk(chunk int, in []float32, scored bool) (out, losses []float32, err error)
}

// Chunk is a run of layers of a Staged model.
type Chunk struct {
	In, Out int // numbers that cross its borders in a micro-batch; 0 at the network's ends
	// GradIn and GradOut are the same for gradients; 0 also where all before that border is frozen.
	GradIn, GradOut int
	Params          []int // whose gradients it computes
	Reads           bool  // it needs Inputs, and not only Mask
}

// Recomputer is a Model that can trade time for memory.
type Recomputer interface {
	Model
	// Recompute has Backward keep only what passes between the network's blocks, and compute the rest
	// again, from the next Compile on. No bit of the result changes.
	Recompute() error
}

// prepareRecompute passes State.Recompute on to the model.
func (st *State) prepareRecompute() error {
	if !st.Recompute {
		return nil
	}
	m, ok := st.Model.(Recomputer)
	if !ok {
		return BadInput(fmt.Errorf("worker.State: Recompute: a %T is no Recomputer: build the model of the layers of package nn, or leave that out", st.Model))
	}
	if err := m.Recompute(); err != nil {
		return BadInput(fmt.Errorf("worker.State: Recompute: %w", err))
	}
	return nil
}

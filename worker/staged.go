package worker

import "fmt"

// PipelineModel is a Model that supports pipeline parallelism. The network is divided into chunks of consecutive
// layers, which are assigned to the stages round-robin: chunk c of stage s is chunk c × Stages + s of the network.
//
// The activations that a micro-batch needs for its backward pass are stored in a slot. Results are valid until the
// next call to any of these methods. The caller may reuse arguments after a method returns.
type PipelineModel = Staged

// Staged is the original name of [PipelineModel], which documents it.
type Staged interface {
	Splittable
	// Reserve allocates activation memory for slots[c] micro-batches in flight in each chunk c. The reservation
	// lasts until the next Compile. If the argument apart is true, BackwardChunk leaves the weight gradients to
	// BackwardWeights.
	Reserve(slots []int, apart bool) error
	// Chunk describes one of this stage's chunks, as of the last Compile.
	Chunk(chunk int) Chunk
	// ForwardChunk runs a chunk's forward pass on the current micro-batch, as set through Model.Inputs, Model.Mask
	// and Seeder.Draw. The argument in is the output of the previous chunk. The network's last chunk returns the
	// loss and no output. Afterwards, Observer.Observed returns the statistics of this chunk only.
	ForwardChunk(chunk, slot int, in []float32) (out []float32, loss float64, err error)
	// BackwardChunk computes the gradient of the chunk's input from the gradient of its output. It also calls ready
	// with the weight gradients, unless they are deferred.
	BackwardChunk(chunk, slot int, gradOut []float32, ready func(param int, grad []float32)) (gradIn []float32, err error)
	// BackwardWeights calls ready with the weight gradients that BackwardChunk deferred.
	BackwardWeights(chunk, slot int, ready func(param int, grad []float32)) error
	// PredictChunk is like ForwardChunk, for inference. The network's last chunk returns the outputs, and the loss
	// of each row if scored is set.
	PredictChunk(chunk int, in []float32, scored bool) (out, losses []float32, err error)
}

// A Chunk describes consecutive layers of a PipelineModel.
type Chunk struct {
	In, Out int // activation elements per micro-batch; 0 at the ends of the network
	// GradIn and GradOut are the sizes of the gradients of the chunk's input and output. Like In and Out, they are
	// 0 at the ends of the network. They are also 0 if all earlier layers are frozen.
	GradIn, GradOut int
	Params          []int // parameters whose gradients the chunk computes
	Reads           bool  // the chunk needs Inputs, not just Mask
}

// A Recomputer is a Model that supports activation checkpointing.
type Recomputer interface {
	Model
	// Recompute takes effect at the next Compile. Backward then keeps only the activations between the network's
	// blocks and recomputes the rest. Results are bit-identical.
	Recompute() error
}

// prepareRecompute passes State.Recompute on to the model.
func (st *State) prepareRecompute() error {
	if !st.Recompute {
		return nil
	}
	m, ok := st.Model.(Recomputer)
	if !ok {
		return BadInput(fmt.Errorf("worker.State: Recompute: a %T is not a Recomputer: build the model from package nn's layers, or remove Recompute", st.Model))
	}
	if err := m.Recompute(); err != nil {
		return BadInput(fmt.Errorf("worker.State: Recompute: %w", err))
	}
	return nil
}

package worker

import (
	"fmt"
	"iter"

	"github.com/gorun-ml/gorun/worker/internal/cut"
)

// A Role is a rank's mesh coordinate: the part of the model that it holds under State.Split and State.Stages. The
// ranks that together hold one copy of the model form a replica. Ranks with the same Role are data-parallel peers.
// The zero Role is the whole model.
type Role struct {
	Part, Parts   int // tensor-parallel shard index (from 0) and tensor-parallel degree
	Stage, Stages int // pipeline stage, from 0, and number of stages
	Chunks        int // chunks per stage; more than 1 with an interleaved schedule
}

// String describes the role, counting from 1.
func (r Role) String() string {
	part, stage := fmt.Sprintf("part %d of %d", r.Part+1, r.Parts), fmt.Sprintf("stage %d of %d", r.Stage+1, r.Stages)
	switch {
	case r.Parts > 1 && r.Stages > 1:
		return part + " in " + stage
	case r.Parts > 1:
		return part
	case r.Stages > 1:
		return stage
	}
	return "the whole model"
}

// A Cut describes the shard of a tensor that a rank holds. Its field Whole is the shape of the full tensor. That
// tensor is divided along dimension Axis into a number of equal blocks (Blocks), and the rank holds indices [From,
// To) of each block. The zero Cut means that the tensor is replicated. The method Take copies a shard out of a full
// tensor, and Put copies it back.
type Cut = cut.Cut

// Splittable is a Model that supports model parallelism. Tensors that have the same name in several stages are
// tied, and their gradients are summed over those stages too.
type Splittable interface {
	Model
	// Take shrinks the model to the part that r describes, and sets that part to its share of the full model's
	// initial values. Afterwards the model counts as not compiled, so Rows returns 0. Take is called before Params,
	// and again whenever the rank's role changes.
	Take(r Role) error
	// Cuts describes which shard of each tensor this rank holds. It returns one Cut per tensor of Params and then,
	// if the model is an Observer, one per tensor of Buffers. The list may be shorter, in which case the remaining
	// tensors get the zero Cut (replicated).
	Cuts() []Cut
	// SumParts sets the function that Backward, Forward and Score call to sum x in place over the tensor-parallel
	// group. nil disables the sum.
	SumParts(sum func(x []float32) error)
}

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

// ShardableModel is a Model that supports State.ShardParameters (FSDP). Its parameters are in local memory only
// while they are in use.
type ShardableModel = Borrower

// Borrower is the original name of [ShardableModel], which documents it.
type Borrower interface {
	Model
	// Borrow installs a callback that executes the model's passes. Afterwards, Backward, Forward and Score hand
	// their pass to the callback instead of executing it themselves. So do the methods of a PipelineModel that run
	// a chunk.
	Borrow(run func(pass Loan) error)
}

// A Loan is a forward or backward pass of a ShardableModel: a sequence of instructions that is identical on all
// ranks. It must be a pointer, and the same pointer for as long as the pass is unchanged.
type Loan interface {
	// Uses returns the parameters and gradients that each instruction accesses.
	Uses() []Use
	// PlaceParam sets the memory from which a parameter is read.
	PlaceParam(param int, data []float32)
	// PlaceGradient sets the memory to which a parameter's gradient is written.
	PlaceGradient(param int, data []float32)
	// Run executes the instructions. It calls the function before prior to each instruction, and stops if that call
	// returns an error.
	Run(before func(instruction int) error) error
}

// A Use lists the parameters that an instruction reads, and the parameters whose gradients it writes, reads or
// passes to the ready callback. An instruction passes at most one gradient to ready, and no later instruction
// accesses that gradient.
type Use struct{ Params, Gradients []int }

// HasEmbeddingTables is a Model with embedding tables that are sharded by row across the ranks. The model itself
// holds none of their rows. Before each pass, the session calls Numbers to find the rows that the inputs need,
// fetches those rows, and writes them to the buffers that Supply returns.
type HasEmbeddingTables = Tabled

// Tabled is the original name of [HasEmbeddingTables], which documents it.
type Tabled interface {
	Model
	// DividedTables returns the row-sharded tables. They are not included in Params.
	DividedTables() []Table
	// Numbers returns, for each table, the row indices that the current inputs look up. An index may repeat. A
	// pipeline stage returns no indices for a table that it does not use.
	Numbers() ([][]float32, error)
	// Supply returns, for each table, the buffer to fill with the rows that Numbers lists, one row per index. The
	// next Backward, Forward or Score reads the rows from there. Backward calls ready with their gradients, in the
	// same order. In a PipelineModel, the methods that run a chunk do the same.
	Supply(ready func(table int, grad []float32)) [][]float32
}

// A Table describes a row-sharded embedding table with Rows × Width elements.
type Table struct {
	Name        string
	Rows, Width int
	// Initial yields all initial values in order, in chunks. It may reuse a chunk's memory.
	Initial iter.Seq[[]float32]
}

// Gatherable is a partitioned Model that the program can use as a full model between loops over Steps.
type Gatherable interface {
	Model
	// Outline returns the names and shapes of the unpartitioned model's Params, followed by its Buffers.
	Outline() ([]Tensor, error)
	// WholeBy sets a callback that provides the full model's weights, or removes it if the argument is nil.
	// Compile, Forward and related methods call it first, and act on its result:
	//   - If it returns tensors, in the order of Outline, they operate on a full model backed by that memory.
	//   - If it returns an error, they fail.
	//   - If it returns neither, they operate on this rank's shard.
	WholeBy(whole func() ([]Tensor, error))
}

// Relocatable is a Model or an Optimizer whose tensors can be moved to other memory. State.ShareState requires it.
type Relocatable interface {
	// Relocate moves tensors to other memory: a Model's parameters, or the float32 tensors that an Optimizer's Init
	// returned. It calls move for each tensor, and from then on uses the returned slice, which already contains the
	// values. A Model must be compiled again afterwards, and its Rows method returns 0 until then.
	Relocate(move func([]float32) []float32) error
}

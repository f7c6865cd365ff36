package worker

import "fmt"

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

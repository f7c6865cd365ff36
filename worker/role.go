package worker

import "fmt"

// Role is what a rank holds of a model that State.Split and State.Stages divide. The ranks that hold
// one model together are a replica, and ranks with the same role are twins. The zero Role is the whole model.
type Role struct {
	Part, Parts   int // of the layers' tensors, from 0
	Stage, Stages int // of the pipeline, from 0
	Chunks        int // runs of layers that a stage has: more than 1 where they are interleaved
}

// String names a role for people, who count from 1.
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

// Splittable is a Model of which a rank can hold a part. Tensors of one name in several stages are tied:
// their gradients are summed over those stages too.
type Splittable interface {
	Model
	// Take makes the model that of a role, with the initial values of the whole model, cut. Rows is 0
	// afterwards. It is called before Params, and again whenever the rank's role changes.
	Take(r Role) error
	// Cuts says which of a whole tensor each of Params is, and then each of an Observer's Buffers.
	// Those that it leaves out at the end have the zero Cut.
	Cuts() []Cut
	// SumParts says how Backward, Forward and Score add up numbers over the parts of this stage, in
	// place, from now on; nil for not at all.
	SumParts(sum func(x []float32) error)
}

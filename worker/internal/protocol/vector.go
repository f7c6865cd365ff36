// Package protocol decides what the ranks do at the end of a training step, for every kind of training loop.
//
// Each rank fills a [Vector], and the ranks all-reduce it. [Decide] turns the result into [Actions]. Its arguments are
// the same on all ranks, so all ranks take the same actions after the same step. The package does no I/O and reads no
// clock: package worker executes the actions.
package protocol

// A Vector is the control vector: the flags and counters that the ranks all-reduce with max in every step.
type Vector [Words]int64

// The elements of a Vector. Those from Halvings on are results of a model's pass, which don't affect the Actions.
const (
	generation = iota // newest generation that a rank has seen
	stop              // 1: stop after this step
	checkpoint        // 1: save after this step
	writer            // 1 + a rank that is still writing the previous checkpoint
	links             // linksDue or linksVetoed
	Hash              // hash of a slice of the state
	Inverse           // bitwise complement of that hash, whose maximum is the complement of the smallest hash
	NonFinite         // a non-finite value, as rank << 32 | a code that is not 0
	Overflow          // 1: the float16 sum of the gradients overflows at any scale
	Halvings          // how often the float16 scale was halved in this step
	Work              // longest work time of any rank in this step, in nanoseconds
	Targets           // targets per sample, if any rank ignored targets in this step
	Loss              // the bits of the summed loss, which with model parallelism only some ranks have
	Words             // the number of elements
)

const linksDue, linksVetoed = 1, 2

// A Vote is what one rank knows and requests in a step.
type Vote struct {
	Rank       int
	Generation uint64 // the newest that the rank has seen, which may be a planned one
	Stop       bool
	Checkpoint bool
	Writing    bool  // the rank is still writing the previous checkpoint
	LinksDue   bool  // the links between hosts should be measured
	Fixed      bool  // the program cannot continue in another generation, which a link measurement may start
	Hash       int64 // of the slice of the state that is compared in this step; 0 on all ranks if there is none
}

// Vector returns the rank's contribution to the control vector.
func (v Vote) Vector() Vector {
	w := Vector{generation: int64(v.Generation), Hash: v.Hash, Inverse: ^v.Hash}
	if v.Stop {
		w[stop] = 1
	}
	if v.Checkpoint {
		w[checkpoint] = 1
	}
	if v.Writing {
		w[writer] = int64(v.Rank) + 1
	}
	switch {
	case v.Fixed:
		w[links] = linksVetoed
	case v.LinksDue:
		w[links] = linksDue
	}
	return w
}

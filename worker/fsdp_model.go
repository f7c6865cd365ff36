package worker

// Borrower is a Model that can compute with parameters that are elsewhere between their uses, as
// State.ShardParameters has them.
type Borrower interface {
	Model
	// Borrow has Backward, Forward and Score hand their pass to run from now on, and not run it themselves.
	Borrow(run func(pass Loan) error)
}

// Loan is a pass of a Borrower: a row of instructions, the same on all ranks. It is a pointer, the same
// one as long as the pass stays the same.
type Loan interface {
	// Uses says what each instruction touches.
	Uses() []Use
	// PlaceParam says where a parameter lies from now on.
	PlaceParam(param int, data []float32)
	// PlaceGradient says where its gradient goes.
	PlaceGradient(param int, data []float32)
	// Run runs the instructions. It calls before ahead of each one, and ends with its error.
	Run(before func(instruction int) error) error
}

// Use is the parameters that an instruction reads, and those whose gradients it writes, reads or hands to
// ready. An instruction hands over one gradient at most, which none touches afterwards.
type Use struct{ Params, Gradients []int }

package worker

// ShardableModel is a Model that supports State.ShardParameters (FSDP). Its parameters are in local memory only
// while they are in use.
type ShardableModel = Borrower

// Borrower is the original name of [ShardableModel], which documents it.
type Borrower interface {
	Model
	// Borrow installs a callback that executes the model's passes. Afterwards, Backward, Forward and Score hand
	// their pass to the callback instead of executing it themselves.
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

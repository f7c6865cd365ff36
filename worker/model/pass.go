package model

import (
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

// A Pass is an executable forward pass of a network, optionally followed by a backward pass.
type Pass interface {
	// Run runs the pass, and calls ready as soon as each parameter's gradient is complete.
	Run(d op.Draw, ready func(param int, grad []float32)) error
	// Read returns the i-th result of the pass. It is valid until the next run.
	Read(i int) ([]float32, error)
	// Finite reports whether the gradient in the current call to ready is known to be finite.
	Finite() bool
	// Bind makes later runs write gradients to grads, or to the pass's own memory if grads is nil.
	Bind(grads [][]float32)
	// Close frees the memory that is not garbage collected.
	Close() error
}

// Planned is a Pass that runs a compiled program. The program reports each parameter's gradient as soon as it is
// complete (see program.Hook).
type Planned struct {
	Program *program.Program

	step    program.Step
	wanted  []program.Value
	memory  map[program.Value][]float32
	sharded *shardedPass                    // nil unless parameters are sharded (FSDP)
	ready   func(param int, grad []float32) // callback of the current run
	onHook  func(hook int)
	current program.Value // the gradient that is being passed to ready
}

// Plan compiles the program in b, loads it on a device and returns it as a Pass. The map memory binds the program's
// inputs, parameters and states to their buffers. The slice wanted lists the values that Read returns.
func Plan(b *program.Builder, memory map[program.Value][]float32, wanted []program.Value, on program.Device) (*Planned, error) {
	p, err := b.Compile()
	if err != nil {
		return nil, err
	}
	x := &Planned{Program: p, wanted: wanted, memory: memory}
	if err := x.load(on); err != nil {
		return nil, err
	}
	return x, nil
}

// load prepares the program to run on a device.
func (x *Planned) load(on program.Device) error {
	p := x.Program
	step, err := on.Load(p)
	if err != nil {
		return loadError{err}
	}
	for v, data := range x.memory {
		step.Bind(v, data)
	}
	x.step = step
	x.onHook = func(hook int) {
		h := p.Hooks[hook]
		x.current = h.Value
		x.ready(h.ID, step.Read(h.Value))
	}
	return nil
}

// loadError wraps the error with which a device rejected a program.
type loadError struct{ error }

func (e loadError) Unwrap() error { return e.error }

// Run runs the program.
func (x *Planned) Run(d op.Draw, ready func(param int, grad []float32)) error {
	x.ready = ready
	return x.step.Run(d, x.onHook)
}

// Finite reports whether the device knows that the current gradient is finite.
func (x *Planned) Finite() bool {
	s, ok := x.step.(program.FiniteChecker)
	return ok && s.Finite(x.current)
}

// Read returns the i-th of the values that were passed to Plan as wanted.
func (x *Planned) Read(i int) ([]float32, error) { return x.step.Read(x.wanted[i]), nil }

// Bind sets the buffers to which gradients are written.
func (x *Planned) Bind(grads [][]float32) {
	for _, h := range x.Program.Hooks {
		var to []float32
		if h.ID < len(grads) {
			to = grads[h.ID]
		}
		x.step.Bind(h.Value, to)
	}
}

// Close frees the device memory.
func (x *Planned) Close() error { return x.step.Close() }

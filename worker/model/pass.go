package model

import (
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

// Pass is a way through a network: forward, or forward and backward.
type Pass interface {
	// Run calls ready as soon as a parameter's gradient is final.
	Run(d op.Draw, ready func(param int, grad []float32)) error
	// Read is what the pass has computed as the i-th of what is wanted, until the next run.
	Read(i int) ([]float32, error)
	// Finite reports whether the gradient that ready is being called with is known to be finite.
	Finite() bool
	// Bind has gradients written to grads from now on, or, if nil, to memory of the pass.
	Bind(grads [][]float32)
	// Close gives back what memory is not the collector's.
	Close() error
}

// Planned is a pass that runs as a program. Its hooks are the parameters' gradients.
type Planned struct {
	Program *program.Program

	step   program.Step
	wanted []program.Value
	memory map[program.Value][]float32
	loan   *loan                           // nil until parameters are borrowed
	ready  func(param int, grad []float32) // of the run under way
	heard  func(hook int)
	now    program.Value // what is announced
}

// Plan compiles a program and prepares it to run on a device. Memory is where its inputs,
// parameters and states lie; wanted is what is read.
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
		return refused{err}
	}
	for v, data := range x.memory {
		step.Bind(v, data)
	}
	x.step = step
	x.heard = func(hook int) {
		h := p.Hooks[hook]
		x.now = h.Value
		x.ready(h.ID, step.Read(h.Value))
	}
	return nil
}

// refused is a device's error about a program.
type refused struct{ error }

func (e refused) Unwrap() error { return e.error }

// Run runs the program.
func (x *Planned) Run(d op.Draw, ready func(param int, grad []float32)) error {
	x.ready = ready
	return x.step.Run(d, x.heard)
}

// Finite asks the device, if that can tell.
func (x *Planned) Finite() bool {
	s, ok := x.step.(program.Sure)
	return ok && s.Finite(x.now)
}

// Read is a value that is wanted.
func (x *Planned) Read(i int) ([]float32, error) { return x.step.Read(x.wanted[i]), nil }

// Bind says where gradients go.
func (x *Planned) Bind(grads [][]float32) {
	for _, h := range x.Program.Hooks {
		var to []float32
		if h.ID < len(grads) {
			to = grads[h.ID]
		}
		x.step.Bind(h.Value, to)
	}
}

// Close gives the device's memory back.
func (x *Planned) Close() error { return x.step.Close() }

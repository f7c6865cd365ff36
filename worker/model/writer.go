package model

import (
	"fmt"

	"github.com/gorun-ml/gorun/worker/internal/autodiff"
	"github.com/gorun-ml/gorun/worker/internal/packing"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

// entry is one step of an autodiff schedule: it computes a node, or signals that a parameter's gradient is ready.
type entry = autodiff.Entry[*node]

// A writer translates the entries of an autodiff schedule into a program. After the first error it ignores further
// entries.
//
// With a trimming, a node has a padded value, a packed value or both. The writer converts one to the other when a
// reader first needs it. The values that leave the program are always padded.
type writer struct {
	program.Builder
	values map[*node]program.Value     // the padded values
	memory map[program.Value][]float32 // the buffers of the leaves
	lend   bool                        // gradients need to be valid only during their hooks
	err    error

	outputs []program.Value // readable after a phase

	trimming *trimming // nil if all positions are computed
	packed   map[*node]program.Value
	layout   packing.Layout
}

func newWriter(t *trimming) *writer {
	return &writer{
		values: map[*node]program.Value{}, memory: map[program.Value][]float32{},
		trimming: t, packed: map[*node]program.Value{},
		layout: packing.Layout{Packed: map[program.Value]bool{}, Modes: map[program.Value]packing.Mode{}},
	}
}

func (w *writer) write(entries []entry) {
	for _, e := range entries {
		n := e.Node
		switch {
		case w.err != nil:
			return
		case e.Announce && w.lend:
			w.Lend(w.paddedValue(n), e.Param)
		case e.Announce:
			w.Announce(w.paddedValue(n), e.Param)
		case w.written(n):
		case n.op == nil:
			w.values[n] = w.External(n.name, n.shape)
			w.memory[w.values[n]] = n.data
		default:
			w.apply(n)
		}
	}
}

func (w *writer) written(n *node) bool {
	_, padded := w.values[n]
	_, packed := w.packed[n]
	return padded || packed
}

func (w *writer) apply(n *node) {
	in := make([]program.Value, len(n.in))
	for i, x := range n.in {
		if w.trimming.packs(n, i) {
			in[i] = w.packedValue(x)
		} else {
			in[i] = w.paddedValue(x)
		}
	}
	v := w.emit(n, n.op, n.saver, in...)
	mode := w.trimming.mode(n)
	w.layout.Modes[v] = mode
	if mode != packing.Padded && w.trimming.isSequence(n) {
		w.packed[n], w.layout.Packed[v] = v, true
	} else {
		w.values[n] = v
	}
}

// emit adds the operator o to the program, and names the node n in any error. saver is the index of the operand
// whose operator has saved data that o reads, or the constant none.
func (w *writer) emit(n *node, o op.Op, saver int, in ...program.Value) (v program.Value) {
	switch {
	case w.err != nil:
		return v
	case saver == none:
		v, w.err = w.Apply(o, in...)
	default:
		v, w.err = w.ApplyTo(o, in[saver], in...)
	}
	if w.err != nil {
		w.err = fmt.Errorf("%s: %w", n.place(), w.err)
	}
	return v
}

// paddedValue returns the program value of n with its sequence padding, and adds an operator that restores the
// padding if necessary. n must already be in the program.
func (w *writer) paddedValue(n *node) program.Value {
	if _, ok := w.values[n]; !ok {
		w.values[n] = w.emit(n, packing.Unpack{}, none, w.packed[n], w.lengths())
	}
	return w.values[n]
}

// packedValue returns the program value of n without its sequence padding (see package packing). n must already be
// in the program.
func (w *writer) packedValue(n *node) program.Value {
	if _, ok := w.packed[n]; !ok {
		w.packed[n] = w.emit(n, packing.Pack{}, none, w.values[n], w.lengths())
		w.layout.Packed[w.packed[n]] = true
	}
	return w.packed[n]
}

// lengths returns the program value that holds each sequence's length without padding. The first call adds the
// operators that compute it.
func (w *writer) lengths() program.Value {
	if w.layout.Positions == 0 {
		for _, n := range autodiff.Postorder(new(tape), w.trimming.lengths) {
			w.write([]entry{{Node: n}})
		}
		w.layout.Positions, w.layout.Lengths = w.trimming.batch[1], w.values[w.trimming.lengths]
		w.Want(w.layout.Lengths)
	}
	return w.layout.Lengths
}

// plan compiles a schedule and loads it on a device. t says which operators can skip padding. It may be nil, and
// applies only on the CPU.
func plan(s *autodiff.Schedule[*node], on program.Device, t *trimming) (*Planned, error) {
	if !isCPU(on) {
		t = nil
	}
	w := newWriter(t)
	w.write(s.Entries)
	var wanted []program.Value
	for i := 0; i < len(s.Wanted) && w.err == nil; i++ {
		wanted = append(wanted, w.paddedValue(s.Wanted[i]))
		w.Want(wanted[i])
	}
	if w.err != nil {
		return nil, w.err
	}
	if t != nil {
		on = packedDevice{on, w.layout}
	}
	return Plan(&w.Builder, w.memory, wanted, on)
}

func isCPU(d program.Device) bool {
	switch d.(type) {
	case program.CPU, limitedCPU:
		return true
	}
	return false
}

// packedDevice is a CPU that loads a program with packed tensors.
type packedDevice struct {
	cpu    program.Device
	layout packing.Layout
}

func (d packedDevice) Load(p *program.Program) (program.Step, error) {
	return d.cpu.Load(d.layout.Apply(p))
}

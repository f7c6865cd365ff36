package model

import (
	"fmt"

	"github.com/gorun-ml/gorun/worker/internal/autodiff"
	"github.com/gorun-ml/gorun/worker/program"
)

// entry is one step of an autodiff schedule: it computes a node, or signals that a parameter's gradient is ready.
type entry = autodiff.Entry[*node]

// A writer translates the entries of an autodiff schedule into a program. After the first error it ignores further
// entries.
type writer struct {
	program.Builder
	values map[*node]program.Value
	memory map[program.Value][]float32 // the buffers of the leaves
	lend   bool                        // gradients need to be valid only during their hooks
	err    error
}

func newWriter() *writer {
	return &writer{values: map[*node]program.Value{}, memory: map[program.Value][]float32{}}
}

func (w *writer) write(entries []entry) {
	for _, e := range entries {
		n := e.Node
		switch v, written := w.values[n]; {
		case w.err != nil:
			return
		case e.Announce && w.lend:
			w.Lend(v, e.Param)
		case e.Announce:
			w.Announce(v, e.Param)
		case written:
		case n.op == nil:
			w.values[n] = w.External(n.name, n.shape)
			w.memory[w.values[n]] = n.data
		default:
			w.apply(n)
		}
	}
}

func (w *writer) apply(n *node) {
	in := make([]program.Value, len(n.in))
	for i, o := range n.in {
		in[i] = w.values[o]
	}
	if n.saver == none {
		w.values[n], w.err = w.Apply(n.op, in...)
	} else {
		w.values[n], w.err = w.ApplyTo(n.op, in[n.saver], in...)
	}
	if w.err != nil {
		w.err = fmt.Errorf("%s: %w", n.place(), w.err)
	}
}

// plan compiles a schedule and loads it on a device.
func plan(s *autodiff.Schedule[*node], on program.Device) (*Planned, error) {
	w := newWriter()
	w.write(s.Entries)
	if w.err != nil {
		return nil, w.err
	}
	var wanted []program.Value
	for _, n := range s.Wanted {
		w.Want(w.values[n])
		wanted = append(wanted, w.values[n])
	}
	return Plan(&w.Builder, w.memory, wanted, on)
}

package device

import (
	"errors"
	"slices"
	"unsafe"

	"github.com/gorun-ml/gorun/kernels/cuda"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

// fill prepares one run of the program s. It copies the inputs and, in training, the keys that seed random
// operators such as dropout, to the pinned host buffer from which they are uploaded to the GPU.
func (l *layout) fill(s *step, d op.Draw) {
	for _, c := range l.copied {
		x := s.bound[c.root]
		copy(l.inputs.host(c.offset, len(x)), x)
	}
	if !d.Train {
		return
	}
	for _, k := range l.keys {
		rows := unsafe.Slice((*uint64)(unsafe.Pointer(&l.inputs.host(k.offset, 2)[0])), k.rows)
		s.program.Code[k.instruction].Op.(op.Keyed).Keys(d, rows)
	}
}

// keysOf returns the device address of the keys that seed an instruction's random numbers, as for dropout, or 0 if
// the instruction has none.
func (l *layout) keysOf(instruction int) cuda.Pointer {
	for _, k := range l.keys {
		if k.instruction == instruction {
			return l.inputs.at.At(k.offset)
		}
	}
	return 0
}

// gradient returns the host memory that one of the program's gradients is downloaded to. The argument hook is the
// gradient's index in Program.Hooks. If the gradient is bound to a host array that has a mirror (a resident GPU
// buffer), the result is that array. Otherwise it is a staging buffer.
func (l *layout) gradient(s *step, hook int) []float32 {
	t := &s.program.Tensors[s.program.Hooks[hook].Value]
	if offset := l.home[t.Root]; offset >= 0 {
		return l.gradients.host(offset, t.Shape.Size())
	}
	return s.bound[t.Root]
}

// deliver copies a downloaded gradient from the staging buffer to the caller's host array for it (see step.Bind).
// It does nothing if the gradient was not staged. The argument hook is the gradient's index in Program.Hooks.
func (l *layout) deliver(s *step, hook int) {
	t := &s.program.Tensors[s.program.Hooks[hook].Value]
	if l.home[t.Root] >= 0 {
		copy(s.bound[t.Root], l.gradient(s, hook))
	}
}

// read returns the host copy of v, which must be one of the program's outputs or gradients (see program.Hook).
func (l *layout) read(s *step, v program.Value) []float32 {
	t := &s.program.Tensors[v]
	if t.Place == program.External && s.hook[t.Root] {
		if x := s.bound[t.Root]; x != nil {
			return x
		}
		return l.gradients.host(l.home[t.Root], t.Shape.Size())
	}
	return l.result(s, slices.Index(s.program.Wanted, v))
}

// result returns the host copy of the program's i-th output.
func (l *layout) result(s *step, i int) []float32 {
	return l.results.host(l.wanted[i], s.program.Tensors[s.program.Wanted[i]].Shape.Size())
}

// forget discards the captured CUDA graphs.
func (l *layout) forget() error {
	var errs []error
	for i := range l.segments {
		if g := l.segments[i].graph; g != nil {
			errs = append(errs, g.Close())
			l.segments[i].graph = nil
		}
	}
	return errors.Join(errs...)
}

func (l *layout) close(d *cuda.Device) error {
	errs := []error{l.forget()}
	for _, t := range l.transfers {
		errs = append(errs, t.final.Close(), t.arrived.Close())
	}
	return errors.Join(append(errs, l.inputs.free(d), l.gradients.free(d), l.results.free(d), l.sums.free(d))...)
}

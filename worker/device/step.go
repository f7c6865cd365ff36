package device

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/internal/compute/gpuhandle"
	"github.com/gorun-ml/gorun/kernels/cuda"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

// step is a program loaded on a GPU. Its instructions are split into segments at the points where gradients are
// downloaded. Each segment is captured once as a CUDA graph, and then replayed. In this timeline, the gradients of
// two layers are downloaded and reported as ready while later segments run:
//
//	compute    inputs ─ seg. 0 ─────── seg. 1 ─────── seg. 2 ─ results
//	download                 └─ w2, b2 ─┐   └─ w1, b1 ─┐
//	host                                ready          ready
type step struct {
	gpu       *GPU
	program   *program.Program
	arena     cuda.Pointer
	constants block
	constant  []int       // offset in constants, indexed by root
	bound     [][]float32 // arrays bound to External tensors, indexed by root
	hook      []bool      // whether each root is a hook
	layout    *layout     // nil before the first run
	stale     bool        // the layout must be rebuilt, as after Bind
	version   int         // GPU.version when the layout was built
	train     bool        // the mode that the segments were captured in
	runs      int         // number of runs with this layout and mode
	spent     []time.Duration
}

// Load uploads the program's constants and allocates its device memory, except for the buffers that depend on Bind.
func (g *GPU) Load(p *program.Program) (_ program.Step, err error) {
	for _, c := range p.Code {
		if c.Op != nil && !op.Launches(c.Op) {
			return nil, &program.UnsupportedError{Op: c.Op}
		}
	}
	for _, t := range p.Tensors {
		if n := t.Shape.Size(); n > math.MaxInt32 {
			return nil, fmt.Errorf("a tensor of shape %s has %d elements, but GPU kernels are limited to 2³¹: "+
				"use a smaller batch, more ranks, or State.Accumulate", t.Shape.By(), n)
		}
	}
	leave, err := g.enter()
	if err != nil {
		return nil, err
	}
	defer leave()
	s := &step{gpu: g, program: p, bound: make([][]float32, len(p.Tensors)), hook: make([]bool, len(p.Tensors)), constant: make([]int, len(p.Tensors))}
	defer func() {
		if err != nil {
			err = g.wrap(errors.Join(err, s.close()))
		}
	}()
	for _, h := range p.Hooks {
		s.hook[p.Tensors[h.Value].Root] = true
	}
	g.steps = append(g.steps, s)
	if err := s.makeRoom(p.Bytes()); err != nil {
		return nil, err
	}
	if s.arena, err = g.device.Alloc(p.Bytes()); err != nil {
		return nil, err
	}
	for v, t := range p.Tensors {
		if t.Place == program.Constant && t.Root == program.Value(v) {
			s.constant[v] = s.constants.add(len(t.Data))
		}
	}
	if err := s.constants.alloc(g.device); err != nil {
		return nil, err
	}
	for v, t := range p.Tensors {
		if t.Place == program.Constant && t.Root == program.Value(v) {
			copy(s.constants.host(s.constant[v], len(t.Data)), t.Data)
		}
	}
	if err := g.compute.Upload(s.constants.at, s.constants.pinned); err != nil {
		return nil, err
	}
	return s, g.compute.Synchronize()
}

// Bind sets the host array for v, which must be a tensor in the caller's memory (program.External), such as an
// input or a parameter. The next run recomputes the device addresses.
func (s *step) Bind(v program.Value, data []float32) {
	t := &s.program.Tensors[v]
	if n := t.Shape.Size(); data != nil && len(data) != n {
		panic(fmt.Sprintf("bind %d elements to %s of shape %v, which has %d", len(data), t.Name, t.Shape, n))
	}
	s.bound[t.Root], s.stale = data, true
}

// Time makes Run launch the operators one by one and wait for each, to measure its time.
func (s *step) Time(spent []time.Duration) { s.spent = spent }

// Run enqueues the whole program on the GPU, and then calls ready with each gradient's index in Program.Hooks as
// that gradient becomes available. If the program contains an all-reduce, Run first waits for the GPU to reach it
// and performs it on the host, before it enqueues the rest.
func (s *step) Run(d op.Draw, ready func(hook int)) error {
	leave, err := s.gpu.enter()
	if err != nil {
		return err
	}
	defer leave()
	if err := gpuhandle.HooksOf(s.gpu).Refresh(); err != nil {
		return err
	}
	if err := s.prepare(d); err != nil {
		return s.gpu.wrap(err)
	}
	l, delivered := s.layout, 0
	for i := range l.segments {
		p := &l.segments[i]
		if err := s.queue(p); err != nil {
			return s.gpu.wrap(err)
		}
		if p.sum != nil && d.Train && d.Sum != nil {
			if err := s.deliver(l.transfers[delivered:p.transfers], ready); err != nil {
				return err
			}
			delivered = p.transfers
			if err := s.exchange(p.sum, d.Sum); err != nil {
				return err
			}
		}
	}
	s.runs++
	for i, v := range s.program.Wanted {
		if err := s.gpu.compute.Download(bytesOf(l.result(s, i)), s.at(v)); err != nil {
			return s.gpu.wrap(err)
		}
	}
	if err := s.deliver(l.transfers[delivered:], ready); err != nil {
		return err
	}
	for _, hook := range l.onDevice {
		ready(hook)
	}
	return s.gpu.synchronize()
}

// prepare readies the step for a run: it recomputes the device addresses if the bindings or mirrors have changed,
// and starts uploading the inputs.
func (s *step) prepare(d op.Draw) error {
	if s.layout == nil || s.stale || s.version != s.gpu.version {
		if err := s.arrange(); err != nil {
			return err
		}
	}
	if s.train != d.Train {
		if err := s.layout.forget(); err != nil {
			return err
		}
		s.train, s.runs = d.Train, 0
	}
	s.layout.fill(s, d)
	return s.gpu.compute.Upload(s.layout.inputs.at, s.layout.inputs.pinned)
}

// queue enqueues a segment, followed by the download of the gradients that it completes.
func (s *step) queue(p *segment) (err error) {
	g := s.gpu
	switch {
	case s.spent != nil || s.runs == 0: // don't capture the first run, in which the driver loads modules lazily
		err = s.launch(p)
	case p.graph == nil:
		if p.graph, err = g.compute.Capture(func() error { return s.launch(p) }); err != nil {
			return err
		}
		fallthrough
	default:
		err = g.compute.Replay(p.graph)
	}
	if err != nil || p.transfer == nil {
		return err
	}
	return g.send(p.transfer)
}

// send enqueues the download of a group of gradients from the GPU to the host. The download starts as soon as they
// are computed.
func (g *GPU) send(t *transfer) error {
	if w := &t.packed; w.wire.host.Type != 0 {
		if err := g.pack(w, g.factor); err != nil {
			return err
		}
	}
	if err := g.compute.Record(t.final); err != nil {
		return err
	}
	if err := g.down.Wait(t.final); err != nil {
		return err
	}
	if err := g.down.Download(t.to, t.from); err != nil {
		return err
	}
	return g.down.Record(t.arrived)
}

// deliver waits for each gradient download in turn, and calls ready for the gradients in it.
func (s *step) deliver(transfers []*transfer, ready func(hook int)) error {
	for _, t := range transfers {
		if err := t.arrived.Synchronize(); err != nil {
			return s.gpu.wrap(err)
		}
		for _, hook := range t.hooks {
			s.layout.deliver(s, hook)
			ready(hook)
		}
	}
	return nil
}

// exchange all-reduces x over all ranks, by way of host memory.
func (s *step) exchange(x *allReduced, sum func(x []float32) error) error {
	host := s.layout.sums.host(x.offset, x.n)
	if err := s.gpu.compute.Download(bytesOf(host), x.at); err != nil {
		return s.gpu.wrap(err)
	}
	if err := s.gpu.synchronize(); err != nil {
		return err
	}
	if err := sum(host); err != nil {
		return fmt.Errorf("operator %s: %w", op.Name(op.AllSum{}), err)
	}
	return s.gpu.wrap(s.gpu.compute.Upload(x.at, bytesOf(host)))
}

// launch enqueues the operators of a segment.
func (s *step) launch(p *segment) error {
	for i := p.from; i < p.to; i++ {
		c := &s.program.Code[i]
		if c.Op == nil {
			continue
		}
		began := time.Now()
		l := op.Launch{On: s.gpu.compute, Out: s.place(c.Out), Saved: s.arena.At(c.Saved.Offset), Train: s.train, Keys: s.layout.keysOf(i)}
		for _, v := range c.In {
			l.In = append(l.In, s.place(v))
		}
		err := c.Op.(op.Launcher).Launch(&l)
		if err == nil && s.spent != nil {
			err = s.gpu.compute.Synchronize()
			s.spent[i] += time.Since(began)
		}
		if err != nil {
			return fmt.Errorf("operator %s: %w", s.program.Describe(i), err)
		}
	}
	return nil
}

func (s *step) place(v program.Value) op.Place {
	return op.Place{Shape: s.program.Tensors[v].Shape, At: s.at(v)}
}

// at returns the device address of v.
func (s *step) at(v program.Value) cuda.Pointer {
	switch t := &s.program.Tensors[v]; t.Place {
	case program.Constant:
		return s.constants.at.At(s.constant[t.Root])
	case program.Arena:
		return s.arena.At(t.Offset)
	default:
		return s.layout.external[t.Root]
	}
}

// Read returns the host copy of v.
func (s *step) Read(v program.Value) []float32 { return s.layout.read(s, v) }

// Close waits for the device and frees the step's memory.
func (s *step) Close() error {
	leave, err := s.gpu.enter()
	if err != nil {
		return err
	}
	defer leave()
	return s.gpu.wrap(s.close())
}

func (s *step) close() error {
	s.gpu.steps = slices.DeleteFunc(s.gpu.steps, func(other *step) bool { return other == s })
	d := s.gpu.device
	errs := []error{s.constants.free(d), d.Free(s.arena)}
	if s.layout != nil {
		errs = append(errs, s.layout.close(d))
	}
	return errors.Join(errs...)
}

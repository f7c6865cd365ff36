package device

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/gorun-ml/gorun/kernels/cuda"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

// step is a program on a GPU. Its code is cut where gradients leave for the host, and each
// part is captured once and replayed then:
//
//	compute   inputs ─ part 0 ─────── part 1 ─────── part 2 ─ results
//	down                    └─ w2, b2 ─┐   └─ w1, b1 ─┐
//	host                               ready          ready
type step struct {
	gpu       *GPU
	program   *program.Program
	arena     cuda.Pointer
	constants block
	constant  []int       // by root, where in constants
	bound     [][]float32 // by root, of what is External
	hook      []bool      // by root
	layout    *layout     // nil before the first run
	stale     bool        // something was bound since it was made
	version   int         // of what was held then
	train     bool        // what the parts were captured for
	runs      int         // with that
	spent     []time.Duration
}

// Load copies constants to the device and takes the memory that all runs need, but for what
// hangs from Bind.
func (g *GPU) Load(p *program.Program) (_ program.Step, err error) {
	for _, c := range p.Code {
		if c.Op != nil && !op.Launches(c.Op) {
			return nil, &program.UnsupportedError{Op: c.Op}
		}
	}
	for _, t := range p.Tensors {
		if n := t.Shape.Size(); n > math.MaxInt32 {
			return nil, fmt.Errorf("a tensor of %s is %d numbers, and kernels on a GPU count to 2³¹: take a smaller batch, or more ranks, or State.Accumulate", t.Shape.By(), n)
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

// Bind has the next run look at where everything lies.
func (s *step) Bind(v program.Value, data []float32) {
	t := &s.program.Tensors[v]
	if n := t.Shape.Size(); data != nil && len(data) != n {
		panic(fmt.Sprintf("bind %d numbers to %s of shape %v, which has %d", len(data), t.Name, t.Shape, n))
	}
	s.bound[t.Root], s.stale = data, true
}

// Time has operators run one by one, and the host wait for each.
func (s *step) Time(spent []time.Duration) { s.spent = spent }

// Run queues the whole step, then hands out gradients as they arrive. Only where ranks sum up
// in the midst of it does the host wait before.
func (s *step) Run(d op.Draw, ready func(hook int)) error {
	leave, err := s.gpu.enter()
	if err != nil {
		return err
	}
	defer leave()
	if err := s.prepare(d); err != nil {
		return s.gpu.wrap(err)
	}
	l, delivered := s.layout, 0
	for i := range l.parts {
		p := &l.parts[i]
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
	for _, hook := range l.staying {
		ready(hook)
	}
	return s.gpu.settle()
}

// prepare finds out where everything lies and begins to bring up what the run needs.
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

// queue has the device run a part of the code, and send the gradients that are final after it.
func (s *step) queue(p *part) (err error) {
	g := s.gpu
	switch {
	case s.spent != nil || s.runs == 0: // the driver loads what it needs at the first run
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

// send has gradients leave as soon as compute is done with them.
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

// deliver waits for gradients, one transfer after the other.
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

// exchange has all ranks add up what lies at x.
func (s *step) exchange(x *exchanged, sum func(x []float32) error) error {
	host := s.layout.sums.host(x.offset, x.n)
	if err := s.gpu.compute.Download(bytesOf(host), x.at); err != nil {
		return s.gpu.wrap(err)
	}
	if err := s.gpu.settle(); err != nil {
		return err
	}
	if err := sum(host); err != nil {
		return fmt.Errorf("operator %s: %w", op.Name(op.AllSum{}), err)
	}
	return s.gpu.wrap(s.gpu.compute.Upload(x.at, bytesOf(host)))
}

// launch queues the operators of a part.
func (s *step) launch(p *part) error {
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

// at is where v lies on the device.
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

// Read is the host's copy of what v holds.
func (s *step) Read(v program.Value) []float32 { return s.layout.read(s, v) }

// Close waits for the device.
func (s *step) Close() error {
	leave, err := s.gpu.enter()
	if err != nil {
		return err
	}
	defer leave()
	return s.gpu.wrap(s.close())
}

func (s *step) close() error {
	d := s.gpu.device
	errs := []error{s.constants.free(d), d.Free(s.arena)}
	if s.layout != nil {
		errs = append(errs, s.layout.close(d))
	}
	return errors.Join(errs...)
}

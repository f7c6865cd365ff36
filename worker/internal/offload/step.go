package offload

import (
	"fmt"
	"time"

	"github.com/gorun-ml/gorun/internal/compute/gpuhandle"
	"github.com/gorun-ml/gorun/kernels/cuda"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

// A step is a loaded program. Package program documents its exported methods.
type step struct {
	*memory
	program *program.Program
	kept    cuda.Pointer // the arena up to Program.Kept
	host    [][]float32  // by Tensor.Root: the memory of external tensors and constants, and the copies of outputs
	before  func(instruction int) error
	spent   []time.Duration
}

func newStep(m *memory, p *program.Program, kept cuda.Pointer, outputs []program.Value) *step {
	s := &step{memory: m, program: p, kept: kept, host: make([][]float32, len(p.Tensors))}
	for _, t := range p.Tensors {
		if t.Place == program.Constant {
			s.host[t.Root] = t.Data
		}
	}
	for _, v := range outputs {
		if t := &p.Tensors[v]; t.Place == program.Arena {
			s.host[t.Root] = make([]float32, t.Shape.Size())
		}
	}
	return s
}

func (s *step) Bind(v program.Value, data []float32) {
	t := &s.program.Tensors[v]
	if data != nil && len(data) != t.Shape.Size() {
		panic(fmt.Sprintf("bind %d elements to %s of shape %v", len(data), t.Name, t.Shape))
	}
	s.host[t.Root] = data
}

func (s *step) Read(v program.Value) []float32           { return s.host[s.program.Tensors[v].Root] }
func (s *step) Watch(before func(instruction int) error) { s.before = before }
func (s *step) Time(spent []time.Duration)               { s.spent = spent }
func (s *step) Finite(program.Value) bool                { return false }

func (s *step) Run(d op.Draw, ready func(hook int)) error {
	return s.run(0, len(s.program.Code), d, ready)
}

func (s *step) RunPhase(phase int, d op.Draw, ready func(hook int)) error {
	from := 0
	if phase > 0 {
		from = s.program.Pauses[phase-1]
	}
	return s.run(from, s.program.Pauses[phase], d, ready)
}

// run runs the instructions in [from, to), and waits for the GPU.
func (s *step) run(from, to int, d op.Draw, ready func(hook int)) error {
	if err := gpuhandle.HooksOf(s.gpu).Refresh(); err != nil {
		return err
	}
	return gpuhandle.Do(s.gpu, func() error {
		for i := from; i < to; i++ {
			if err := s.execute(i, d, ready); err != nil {
				return err
			}
		}
		if err := s.stream.Synchronize(); err != nil {
			return fmt.Errorf("%v: %w", s.gpu, err)
		}
		return nil
	})
}

// execute runs instruction i. Its kernel may still be running afterwards, but the GPU is done with host memory.
func (s *step) execute(i int, d op.Draw, ready func(hook int)) error {
	if s.before != nil {
		if err := s.before(i); err != nil {
			return err
		}
	}
	c := &s.program.Code[i]
	if c.Op == nil {
		return s.announce(c.Hook, ready)
	}
	if d.Ended != nil {
		if err := d.Ended(); err != nil {
			return err
		}
	}
	began := time.Now()
	err := s.apply(c, d)
	if err == nil && s.spent != nil {
		err = s.stream.Synchronize()
		s.spent[i] += time.Since(began)
	}
	if err != nil {
		return fmt.Errorf("operator %s on %v: %w", s.program.Describe(i), s.gpu, err)
	}
	return nil
}

// announce calls ready for a hook. A gradient in the arena is on the host only during that call.
func (s *step) announce(hook int, ready func(hook int)) error {
	if t := &s.program.Tensors[s.program.Hooks[hook].Value]; s.host[t.Root] == nil {
		if err := s.fetch(s.arena(t.Offset), t.Shape.Size()); err != nil {
			return err
		}
		s.host[t.Root] = s.transit
		defer func() { s.host[t.Root] = nil }()
	}
	ready(hook)
	return nil
}

// arena returns the GPU address of an offset in the program's arena.
func (s *step) arena(offset int) cuda.Pointer {
	if offset < s.program.Kept {
		return s.kept.At(offset)
	}
	return s.scratch.At(offset - s.program.Kept)
}

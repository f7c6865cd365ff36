// Package offload runs the programs of a partitioned model on a GPU. The GPU holds the activations and, if it has room,
// the rank's Shards. Any other operand is in host memory, and crosses to the GPU for the one operator that uses it:
//
//	host   inputs, other weights ──┐              ┌──► gradients, outputs
//	GPU                            └─► operator ──┤
//	         activations, shards ─────►           └──► activations
//
// A step therefore exchanges data with other ranks at the same instructions as a step on the CPU, so parameter
// sharding and pipeline stages need no other knowledge of the device.
package offload

import (
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/internal/compute/gpuhandle"
	"github.com/gorun-ml/gorun/kernels/cuda"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

// A Device is a program.Device. Its steps are also program.Phased, program.Watched and program.Timed.
type Device struct{ gpuhandle.GPU }

// Check returns a program.UnsupportedError if a Device can't run o, which may be nil.
func Check(o op.Op) error {
	switch o.(type) {
	case nil, op.Leave, op.CrossEntropyPart:
		return nil
	}
	if !op.Launches(o) {
		return &program.UnsupportedError{Op: o}
	}
	return nil
}

func checkProgram(p *program.Program) error {
	for _, c := range p.Code {
		if err := Check(c.Op); err != nil {
			return err
		}
	}
	for _, t := range p.Tensors {
		if t.Place != program.Unused && t.Shape.Size() > math.MaxInt32 {
			return fmt.Errorf("a tensor of shape %s exceeds the GPU kernels' limit of 2³¹ elements: raise State.Accumulate or State.Split", t.Shape.By())
		}
	}
	return nil
}

// Load allocates the GPU memory of a program.
func (d Device) Load(p *program.Program) (program.Step, error) {
	steps, err := d.LoadSlots(program.Slots{Programs: []*program.Program{p}, Counts: []int{1}}, [][]program.Value{p.Wanted})
	if err != nil {
		return nil, err
	}
	return steps[0][0], nil
}

// LoadSlots is like program.CPU.LoadSlots. outputs lists, for each program, the values other than hooks that the
// caller reads. Closing any of the steps frees the memory of all.
func (d Device) LoadSlots(s program.Slots, outputs [][]program.Value) ([][]program.Phased, error) {
	staging, kept := 0, 0
	for i, p := range s.Programs {
		if err := checkProgram(p); err != nil {
			return nil, err
		}
		staging, kept = max(staging, stagingSize(p)), kept+s.Counts[i]*p.Kept
	}
	m, bytes := &memory{gpu: d.GPU}, 4*staging+s.Bytes()
	if err := gpuhandle.HooksOf(d.GPU).MakeRoom(bytes); err != nil {
		return nil, err
	}
	if err := m.allocate(bytes); err != nil {
		return nil, err
	}
	next, steps := m.staging.At(staging), make([][]program.Phased, len(s.Programs))
	m.scratch = next.At(kept)
	for i, p := range s.Programs {
		for range s.Counts[i] {
			steps[i] = append(steps[i], newStep(m, p, next, outputs[i]))
			next = next.At(p.Kept)
		}
	}
	return steps, nil
}

// align rounds a number of elements up to 256 bytes.
func align(n int) int { return (n + 63) &^ 63 }

// stagingSize returns the most elements that an instruction of p needs outside the arena.
func stagingSize(p *program.Program) (most int) {
	for _, c := range p.Code {
		if c.Op == nil {
			continue
		}
		n := 0
		for _, v := range append([]program.Value{c.Out}, c.In...) {
			if t := &p.Tensors[v]; t.Place != program.Arena {
				n += align(t.Shape.Size())
			}
		}
		switch o := c.Op.(type) {
		case op.Keyed:
			n += align(2 * p.Tensors[c.Out].Shape[0])
		case op.CrossEntropyPart:
			n += align(recordsSize(o, p.Tensors[c.In[1]].Shape))
		}
		most = max(most, n)
	}
	return most
}

// memory is the GPU allocation of a set of steps:
//
//	| staging for one instruction | what each step keeps between phases | scratch of one phase |
type memory struct {
	gpu              gpuhandle.GPU
	stream           *cuda.Stream
	mirror           gpuhandle.Resolver
	staging, scratch cuda.Pointer
	transit          []float32 // host memory for one all-reduce or one lent gradient
}

func (m *memory) allocate(bytes int) error {
	m.stream, m.mirror = gpuhandle.Open(m.gpu)
	device, _, _ := m.stream.Handles()
	return gpuhandle.Do(m.gpu, func() (err error) {
		m.staging, err = device.Alloc(bytes)
		return err
	})
}

// Close frees the allocation, unless another step has done so.
func (m *memory) Close() error {
	device, _, _ := m.stream.Handles()
	at := m.staging
	m.staging = 0
	return gpuhandle.Do(m.gpu, func() error { return device.Free(at) })
}

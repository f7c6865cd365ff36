package model

import (
	"fmt"

	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/internal/autodiff"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

var _ worker.PipelineModel = (*Model)(nil)

// slot holds the activations of one in-flight micro-batch in a pipeline chunk, from its forward pass to its last
// gradient.
type slot struct {
	step   program.Phased
	draw   op.Draw
	ready  func(param int, grad []float32) // callback of the current phase
	onHook func(hook int)

	sharded []*shardedPass // by phase; nil unless parameters are sharded (FSDP)
}

// runPhase runs one phase (forward, backward or weight gradients) of a pipeline chunk, for the micro-batch whose
// activations are in s. It calls ready with the gradients that the phase computes.
func (m *Model) runPhase(s *slot, phase int, ready func(param int, grad []float32)) error {
	ready = m.batch.lookUps.routed(ready)
	if s.sharded == nil {
		s.ready = ready
		return s.step.RunPhase(phase, s.draw, s.onHook)
	}
	l := s.sharded[phase]
	l.draw, l.ready = s.draw, ready
	return m.runSharded(l)
}

// shard prepares each phase of the pipeline chunk's program p to run with sharded parameters (FSDP), for the
// micro-batches that use s.
func (s *slot) shard(p *program.Program, memory map[program.Value][]float32, params []worker.Tensor) {
	from := 0
	for phase, to := range p.Pauses {
		l := newShardedPass(p, s.step, memory, params)
		l.copies = make([][]float32, len(params))
		l.cover(from, to, nil)
		l.run = func(d op.Draw, ready func(param int, grad []float32)) error {
			s.ready = ready
			return s.step.RunPhase(phase, d, s.onHook)
		}
		s.sharded, from = append(s.sharded, l), to
	}
}

// Chunk describes one of this pipeline stage's chunks. A chunk is a contiguous sequence of layers.
func (m *Model) Chunk(chunk int) worker.Chunk { return m.batch.chunks[chunk].Chunk }

// Reserve allocates the stage's memory for slots[i] in-flight micro-batches in chunk i. The reservation lasts until
// the next Compile. If apart is set, weight gradients are computed by BackwardWeights instead of BackwardChunk.
func (m *Model) Reserve(slots []int, apart bool) error {
	chunks := m.batch.chunks
	if len(slots) != len(chunks) {
		return fmt.Errorf("got slots for %d chunks, but the model was compiled with %d", len(slots), len(chunks))
	}
	if err := m.batch.closeSlots(); err != nil {
		return err
	}
	all, writers := program.Slots{Counts: slots}, []*writer{}
	for _, c := range chunks {
		w, err := c.write(apart, m.stageDevice())
		if err != nil {
			return err
		}
		p, err := w.Compile()
		if err != nil {
			return err
		}
		all.Programs, writers = append(all.Programs, w.layout.Apply(p)), append(writers, w)
	}
	loaded, err := m.loadSlots(all, writers)
	if err != nil {
		return err
	}
	for i, steps := range loaded {
		c, hooks := chunks[i], all.Programs[i].Hooks
		c.values, c.slots = writers[i].values, make([]slot, len(steps))
		for j, step := range steps {
			for v, data := range writers[i].memory {
				step.Bind(v, data)
			}
			s := &c.slots[j]
			s.step, s.onHook = step, func(hook int) { s.ready(hooks[hook].ID, step.Read(hooks[hook].Value)) }
			if m.runSharded != nil {
				s.shard(all.Programs[i], writers[i].memory, m.params)
			}
		}
	}
	return nil
}

// ForwardChunk runs a chunk's forward pass on the micro-batch that was set with Inputs, Mask and Draw. The argument
// in is the output of the previous chunk. The network's last chunk returns the loss, and the other chunks return
// their output.
func (m *Model) ForwardChunk(chunk, slot int, in []float32) (out []float32, loss float64, err error) {
	c := m.batch.chunks[chunk]
	s := &c.slots[slot]
	if err := m.batch.before(true); err != nil {
		return nil, 0, err
	}
	if c.in != nil {
		copy(c.in.data, in)
	}
	s.draw = m.batch.draw
	s.draw.Sum, s.draw.SumParts, s.draw.Ended = m.sum, m.sumParts, m.ended
	if err := m.runPhase(s, forwardPhase, nil); err != nil {
		return nil, 0, err
	}
	clear(m.seen)
	at := c.seenAt
	for _, n := range c.seen {
		at += copy(m.seen[at:], s.step.Read(c.values[n]))
	}
	if c.out != nil {
		return s.step.Read(c.values[c.out]), 0, nil
	}
	return nil, m.batch.weightedLoss(s.step.Read(c.values[c.losses])), nil
}

// BackwardChunk runs a pipeline chunk's backward pass and returns the gradient of its input. It also computes the
// weight gradients, unless they are deferred to BackwardWeights (see Reserve).
func (m *Model) BackwardChunk(chunk, slot int, gradOut []float32, ready func(param int, grad []float32)) (gradIn []float32, err error) {
	c := m.batch.chunks[chunk]
	s := &c.slots[slot]
	if c.gradOut != nil {
		copy(c.gradOut.data, gradOut)
	}
	if err := m.runPhase(s, backwardPhase, ready); err != nil || c.gradIn == nil {
		return nil, err
	}
	return s.step.Read(c.values[c.gradIn]), nil
}

// BackwardWeights computes the weight gradients that BackwardChunk deferred.
func (m *Model) BackwardWeights(chunk, slot int, ready func(param int, grad []float32)) error {
	return m.runPhase(&m.batch.chunks[chunk].slots[slot], weightsPhase, ready)
}

// PredictChunk is like ForwardChunk, for inference. The network's last chunk returns the outputs and, if scored is
// set, the loss of each row.
func (m *Model) PredictChunk(chunk int, in []float32, scored bool) (out, losses []float32, err error) {
	c := m.batch.chunks[chunk]
	pass, trim := &c.predict[0], c.trim.predict
	switch {
	case scored && m.targetsOnly && c.trim.targets != nil:
		pass, trim = &c.predict[2], c.trim.targets
	case scored && (c.out == nil || c.trim.score != trim):
		pass, trim = &c.predict[1], c.trim.score
	}
	wanted := []*node{c.out}
	switch {
	case c.out == nil && scored:
		wanted = []*node{c.outputs, c.losses}
	case c.out == nil:
		wanted[0] = c.outputs
	}
	if *pass == nil {
		s := autodiff.New(c.tape)
		if err := s.WantAll(wanted...); err != nil {
			return nil, nil, err
		}
		if *pass, err = plan(s, m.stageDevice(), trim); err != nil {
			return nil, nil, err
		}
	}
	if err := m.batch.before(false); err != nil {
		return nil, nil, err
	}
	if c.in != nil {
		copy(c.in.data, in)
	}
	if err := m.fetchAndRun(*pass, op.Draw{SumParts: m.sumParts}, nil); err != nil {
		return nil, nil, err
	}
	if out, err = (*pass).Read(0); err == nil && len(wanted) > 1 {
		losses, err = (*pass).Read(1)
		losses = losses[:min(len(losses), m.batch.rows)] // a traced program may have more rows
	}
	return out, losses, err
}

package worker

import (
	"errors"
	"fmt"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/topology"
)

// pipeline executes one stage's actions of a schedule, in the place of stepper.pass:
//
//	               activations ──►
//	stage 0 ═══════ stage 1 ═══════ stage 2     the last has the loss
//	               ◄── gradients
type pipeline struct {
	model                  Staged
	schedule               topology.Schedule
	stage                  int
	activations, gradients *collective.Pipe
	doing                  *activity

	chunks   []Chunk   // of the model, as it is compiled for rows
	rows     int       // 0 before the first pass
	reserved bool      // the model has its slots
	inbox    []float32 // takes a message
	message  []float32 // what the last action has left to the next

	x       *stepper // of the pass under way
	terms   []int    // of each parameter's gradient in a step: one for each micro-batch and chunk that has it
	arrived []int    // of them, so far
	ready   func(param int, grad []float32)
}

// newPipeline connects a stage with its neighbours. The ranks of c are the stages of one replica and part, in
// order. It is collective.
func newPipeline(c *collective.Comm, m Staged, s topology.Schedule, doing *activity) (*pipeline, error) {
	p := &pipeline{model: m, schedule: s, stage: c.Rank(), doing: doing}
	p.ready = p.gradient
	next, before := (p.stage+1)%s.Stages, (p.stage+s.Stages-1)%s.Stages
	if s.Chunks == 1 && p.stage == s.Stages-1 {
		next = topology.None
	}
	if s.Chunks == 1 && p.stage == 0 {
		before = topology.None
	}
	var err error
	if p.activations, err = c.Pipe("activations", next, before, s.Buffers); err != nil {
		return nil, err
	}
	if p.gradients, err = c.Pipe("gradients", before, next, s.Buffers); err != nil {
		return nil, errors.Join(err, p.activations.Close())
	}
	return p, nil
}

// close comes after the mesh has ended, or all messages have arrived. A nil pipeline has nothing to close.
func (p *pipeline) close() error {
	if p == nil {
		return nil
	}
	return errors.Join(p.activations.Close(), p.gradients.Close())
}

// follow takes the chunks as the model is compiled now.
func (p *pipeline) follow() {
	if p.rows == p.model.Rows() {
		return
	}
	p.rows, p.reserved, p.chunks = p.model.Rows(), false, nil
	p.terms = make([]int, len(p.model.Params()))
	p.arrived = make([]int, len(p.terms))
	largest := 0
	for i := range p.schedule.Chunks {
		c := p.model.Chunk(i)
		p.chunks, largest = append(p.chunks, c), max(largest, c.In, c.Out)
		for _, param := range c.Params {
			p.terms[param] += p.schedule.MicroBatches
		}
	}
	p.inbox = make([]float32, largest)
}

// reserve has the model plan its memory for training, unless it has.
func (p *pipeline) reserve() error {
	if p.follow(); p.reserved {
		return nil
	}
	slots := make([]int, p.schedule.Chunks)
	for i := range slots {
		slots[i] = p.schedule.SlotsOf(p.stage, i)
	}
	if err := p.model.Reserve(slots, p.schedule.Kind == topology.ZeroBubble); err != nil {
		return fmt.Errorf("planning the memory of stage %d: %w", p.stage, err)
	}
	p.reserved = true
	return nil
}

// pass runs this stage over the replica's share of a step. The loss is 0 on all stages but the last.
func (p *pipeline) pass(x *stepper, step Step, read Row) (loss float64, err error) {
	if err := p.reserve(); err != nil {
		return 0, err
	}
	p.x, p.message = x, nil
	clear(p.arrived)
	for _, a := range p.schedule.Actions[p.stage] {
		l, err := p.act(a, step, read)
		if err == nil {
			err = x.failed
		}
		if err != nil {
			return 0, err
		}
		loss += l
	}
	return loss, nil
}

// act does one action, and bills its time. Waiting for a neighbour is the pipeline's idle time.
func (p *pipeline) act(a topology.Action, step Step, read Row) (loss float64, err error) {
	bill, c := &p.x.bill, p.chunks[a.Chunk]
	entry := &bill.compute
	p.doing.set(works)
	switch a.Verb {
	case topology.ReceiveActivation:
		entry, err = &bill.wait, p.receive(p.activations, c.In)
	case topology.ReceiveGradient:
		entry, err = &bill.wait, p.receive(p.gradients, c.GradOut)
	case topology.SendActivation:
		entry, err = &bill.comm, p.send(p.activations)
	case topology.SendGradient:
		entry, err = &bill.comm, p.send(p.gradients)
	case topology.Forward:
		loss, err = p.forward(a, step, read)
	case topology.Backward, topology.BackwardInput:
		p.message, err = p.model.BackwardChunk(a.Chunk, a.Slot, p.message, p.ready)
	case topology.BackwardWeights:
		err = p.model.BackwardWeights(a.Chunk, a.Slot, p.ready)
	}
	bill.charge(entry)
	return loss, err
}

// forward gives the model a micro-batch: the same samples as that part of a step without stages.
func (p *pipeline) forward(a topology.Action, step Step, read Row) (loss float64, err error) {
	x := p.x
	lo := min(a.Micro*p.rows, len(step.Samples))
	hi := min(lo+p.rows, len(step.Samples))
	if !p.chunks[a.Chunk].Reads {
		x.feed.count(hi - lo)
	} else if err := x.fill(step, lo, hi, read); err != nil {
		return 0, err
	}
	x.bill.charge(&x.bill.input)
	if x.draws != nil {
		x.draws.Draw(x.st.batches.Seed, step.Epoch, step.Samples[lo:hi])
	}
	if p.message, loss, err = p.model.ForwardChunk(a.Chunk, a.Slot, p.message); err == nil {
		x.observe()
	}
	return loss, err
}

// gradient hands a term to the stepper. With a parameter's last one, its bucket may begin to travel.
func (p *pipeline) gradient(param int, grad []float32) {
	p.arrived[param]++
	p.x.first, p.x.last = p.arrived[param] == 1, p.arrived[param] == p.terms[param]
	p.x.gradient(param, grad)
}

// receive waits for a message of n numbers. One of none is not sent: frozen layers want no gradient.
func (p *pipeline) receive(from *collective.Pipe, n int) error {
	if p.message = p.inbox[:n]; n == 0 {
		return nil
	}
	p.doing.set(waits)
	defer p.doing.set(works)
	return from.Receive(kernels.Of(p.message))
}

// send passes on what the last pass has made.
func (p *pipeline) send(to *collective.Pipe) error {
	if len(p.message) == 0 {
		return nil
	}
	p.doing.set(waits)
	defer p.doing.set(works)
	return to.Send(kernels.Of(p.message))
}

// predict takes the batch that the model has through this stage. Only the last stage gets outputs, and losses if
// scored is set. The others go on to their next batch meanwhile.
func (p *pipeline) predict(scored bool) (outputs, losses []float32, err error) {
	p.follow()
	for i, c := range p.chunks {
		if err := p.receive(p.activations, c.In); err != nil {
			return nil, nil, err
		}
		if p.message, losses, err = p.model.PredictChunk(i, p.message, scored); err != nil || c.Out == 0 {
			return p.message, losses, err
		}
		if err := p.send(p.activations); err != nil {
			return nil, nil, err
		}
	}
	return nil, nil, nil
}

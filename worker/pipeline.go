package worker

import (
	"errors"
	"fmt"
	"math"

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
	schedule               topology.Schedule // for which the model has its slots, if any
	stage                  int
	activations, gradients *collective.Pipe
	team                   *team

	chunks  []Chunk   // of the model, as it is compiled for rows
	rows    int       // 0 before the first pass
	inbox   []float32 // takes a message
	message []float32 // what the last action has left to the next

	x       *stepper // of the pass under way
	terms   []int    // of each parameter's gradient in a step: one for each micro-batch and chunk that has it
	arrived []int    // of them, so far
	ready   func(param int, grad []float32)
}

// newPipeline connects a rank with its neighbours among the team's stages. It is collective.
func newPipeline(t *team) (*pipeline, error) {
	r := t.role
	p := &pipeline{model: t.model.(Staged), stage: r.Stage, team: t}
	p.ready = p.gradient
	next, before := (r.Stage+1)%r.Stages, (r.Stage+r.Stages-1)%r.Stages
	if r.Chunks == 1 && r.Stage == r.Stages-1 {
		next = topology.None
	}
	if r.Chunks == 1 && r.Stage == 0 {
		before = topology.None
	}
	// No schedule has more messages on their way. A pipe takes memory only for those that are.
	buffers := r.Chunks * t.microBatches(math.MaxInt)
	var err error
	if p.activations, err = t.stages.Pipe("activations", next, before, buffers); err != nil {
		return nil, err
	}
	if p.gradients, err = t.stages.Pipe("gradients", before, next, buffers); err != nil {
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
	p.rows, p.schedule, p.chunks = p.model.Rows(), topology.Schedule{}, nil
	largest := 0
	for i := range p.team.role.Chunks {
		c := p.model.Chunk(i)
		p.chunks, largest = append(p.chunks, c), max(largest, c.In, c.Out)
	}
	p.inbox = make([]float32, largest)
}

// reserve makes the schedule of a stepper's steps, and has the model plan its memory for it, unless it has.
func (p *pipeline) reserve(x *stepper) error {
	p.follow()
	if p.schedule.MicroBatches == x.st.Accumulate {
		return nil
	}
	s, err := topology.Pipeline(x.st.Pipeline, p.team.role.Stages, len(p.chunks), x.st.Accumulate)
	if err != nil {
		return BadInput(fmt.Errorf("worker.State: %w", err))
	}
	slots := make([]int, s.Chunks)
	p.terms, p.arrived = make([]int, len(x.params)), make([]int, len(x.params))
	for i, c := range p.chunks {
		slots[i] = s.SlotsOf(p.stage, i)
		for _, param := range c.Params {
			p.terms[param] += s.MicroBatches
		}
	}
	if err := p.model.Reserve(slots, s.Kind == topology.ZeroBubble); err != nil {
		return fmt.Errorf("planning the memory of %v: %w", p.team.role, err)
	}
	p.schedule = s
	return nil
}

// pass runs this stage over the replica's share of a step. The loss is 0 on all stages but the last.
func (p *pipeline) pass(x *stepper, step Step, read Row) (loss float64, err error) {
	if err := p.reserve(x); err != nil {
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
	p.team.doing.set(works)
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
	if p.chunks[a.Chunk].Out == 0 { // it has the loss
		x.countIgnored(hi - lo)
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
	p.message = p.inbox[:n]
	if n == 0 {
		return nil
	}
	p.team.doing.set(waits)
	defer p.team.doing.set(works)
	return from.Receive(kernels.Of(p.message))
}

// send passes on what the last pass has made.
func (p *pipeline) send(to *collective.Pipe) error {
	if len(p.message) == 0 {
		return nil
	}
	p.team.doing.set(waits)
	defer p.team.doing.set(works)
	return to.Send(kernels.Of(p.message))
}

// predict takes the batch that the model has through this stage. Only the last stage gets outputs, and losses if
// scored is set. The others go on to their next batch meanwhile.
func (p *pipeline) predict(scored bool) (outputs Tensor, losses []float32, err error) {
	p.follow()
	for i, c := range p.chunks {
		if err := p.receive(p.activations, c.In); err != nil {
			return outputs, nil, err
		}
		if p.message, losses, err = p.model.PredictChunk(i, p.message, scored); err != nil || c.Out == 0 {
			return Tensor{Name: "outputs", Data: kernels.Of(p.message)}, losses, err
		}
		if err := p.send(p.activations); err != nil {
			return outputs, nil, err
		}
	}
	return outputs, nil, nil
}

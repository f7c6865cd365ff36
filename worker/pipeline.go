package worker

import (
	"errors"
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/topology"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// A pipeline executes one stage's actions of a pipeline schedule. It replaces stepper.pass:
//
//	               activations ──►
//	stage 0 ═══════ stage 1 ═══════ stage 2     the last has the loss
//	               ◄── gradients
type pipeline struct {
	model                  PipelineModel
	schedule               topology.Schedule // the schedule that the model has reserved slots for
	stage                  int
	activations, gradients *collective.Pipe
	groups                 *meshGroups

	chunks  []Chunk   // as compiled for rows
	rows    int       // 0 before the first pass
	inbox   []float32 // receive buffer
	message []float32 // output of the last action, input to the next

	x       *stepper // of the current pass
	terms   []int    // gradient terms per parameter and step: one per micro-batch and chunk
	arrived []int    // terms received so far
	ready   func(param int, grad []float32)
}

// newPipeline connects a rank to the neighboring stages. It is collective.
func newPipeline(t *meshGroups) (*pipeline, error) {
	r := t.role
	p := &pipeline{model: t.model.(PipelineModel), stage: r.Stage, groups: t}
	p.ready = p.gradient
	next, before := (r.Stage+1)%r.Stages, (r.Stage+r.Stages-1)%r.Stages
	if r.Chunks == 1 && r.Stage == r.Stages-1 {
		next = topology.None
	}
	if r.Chunks == 1 && r.Stage == 0 {
		before = topology.None
	}
	// This is an upper bound on the messages in flight for any schedule. A pipe allocates buffers only as needed.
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

// close closes the pipes to the neighboring stages. It must be called after the mesh has closed or all messages
// have arrived. It does nothing on a nil pipeline.
func (p *pipeline) close() error {
	if p == nil {
		return nil
	}
	return errors.Join(p.activations.Close(), p.gradients.Close())
}

// follow reloads the sizes of this stage's model chunks, and resizes the receive buffer, if the model was compiled
// for a different number of rows.
func (p *pipeline) follow() {
	if p.rows == p.model.Rows() {
		return
	}
	p.rows, p.schedule, p.chunks = p.model.Rows(), topology.Schedule{}, nil
	largest := 0
	for i := range p.groups.role.Chunks {
		c := p.model.Chunk(i)
		p.chunks, largest = append(p.chunks, c), max(largest, c.In, c.Out)
	}
	p.inbox = make([]float32, largest)
}

// reserve builds the pipeline schedule and makes the model reserve activation memory for it, unless that is already
// done.
func (p *pipeline) reserve(x *stepper) error {
	p.follow()
	if p.schedule.MicroBatches == x.st.Accumulate {
		return nil
	}
	s, err := topology.Pipeline(x.st.Pipeline, p.groups.role.Stages, len(p.chunks), x.st.Accumulate)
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
		return fmt.Errorf("planning the memory of %v: %w", p.groups.role, err)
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

// act executes one action of the pipeline schedule (a pass, a send or a receive) and records its time. Waiting for
// a neighbor counts as the pipeline bubble.
func (p *pipeline) act(a topology.Action, step Step, read Row) (loss float64, err error) {
	times, c := &p.x.timings, p.chunks[a.Chunk]
	phase := steptime.Compute
	p.groups.doing.Set(steptime.Works)
	switch a.Verb {
	case topology.ReceiveActivation:
		phase, err = steptime.Wait, p.receive(p.activations, c.In)
	case topology.ReceiveGradient:
		phase, err = steptime.Wait, p.receive(p.gradients, c.GradOut)
	case topology.SendActivation:
		phase, err = steptime.Comm, p.send(p.activations)
	case topology.SendGradient:
		phase, err = steptime.Comm, p.send(p.gradients)
	case topology.Forward:
		loss, err = p.forward(a, step, read)
	case topology.Backward, topology.BackwardInput:
		p.message, err = p.model.BackwardChunk(a.Chunk, a.Slot, p.message, p.ready)
	case topology.BackwardWeights:
		err = p.model.BackwardWeights(a.Chunk, a.Slot, p.ready)
	}
	times.Record(phase)
	return loss, err
}

// forward runs a micro-batch, with the same samples as it would have without pipeline parallelism.
func (p *pipeline) forward(a topology.Action, step Step, read Row) (loss float64, err error) {
	x := p.x
	lo := min(a.Micro*p.rows, len(step.Samples))
	hi := min(lo+p.rows, len(step.Samples))
	if !p.chunks[a.Chunk].Reads {
		x.feed.SetMask(hi - lo)
	} else if err := x.fill(step, lo, hi, read); err != nil {
		return 0, err
	}
	x.timings.Record(steptime.Input)
	if x.seeder != nil {
		x.seeder.Draw(x.st.batches.Seed, step.Epoch, step.Samples[lo:hi])
	}
	if p.message, loss, err = p.model.ForwardChunk(a.Chunk, a.Slot, p.message); err == nil {
		x.observe()
	}
	if p.chunks[a.Chunk].Out == 0 { // the last chunk computes the loss
		x.countIgnored(hi - lo)
	}
	return loss, err
}

// gradient passes one micro-batch's contribution to a parameter's gradient to the stepper. The parameter's last
// contribution may start its bucket's all-reduce.
func (p *pipeline) gradient(param int, grad []float32) {
	p.arrived[param]++
	p.x.first, p.x.last = p.arrived[param] == 1, p.arrived[param] == p.terms[param]
	p.x.gradient(param, grad)
}

// receive waits for a message of n elements. Empty messages, such as gradients for frozen layers, are not sent.
func (p *pipeline) receive(from *collective.Pipe, n int) error {
	p.message = p.inbox[:n]
	if n == 0 {
		return nil
	}
	p.groups.doing.Set(steptime.Waits)
	defer p.groups.doing.Set(steptime.Works)
	return from.Receive(kernels.Of(p.message))
}

// send sends the result of the last pass, an activation or an input gradient, to a neighboring stage. Empty results
// are not sent.
func (p *pipeline) send(to *collective.Pipe) error {
	if len(p.message) == 0 {
		return nil
	}
	p.groups.doing.Set(steptime.Waits)
	defer p.groups.doing.Set(steptime.Works)
	return to.Send(kernels.Of(p.message))
}

// predict runs the current batch through this stage. Only the last stage gets outputs, and losses if scored is set.
// The other stages proceed to their next batch meanwhile.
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

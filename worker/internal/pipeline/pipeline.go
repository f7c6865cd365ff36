// Package pipeline executes one stage's actions of a pipeline schedule (see topology.Pipeline):
//
//	               activations ──►
//	stage 0 ═══════ stage 1 ═══════ stage 2     the last has the loss
//	               ◄── gradients
package pipeline

import (
	"errors"
	"slices"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/topology"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// A Model is a stage's part of a network, as worker.PipelineModel documents it.
type Model interface {
	ForwardChunk(chunk, slot int, in []float32) (out []float32, loss float64, err error)
	BackwardChunk(chunk, slot int, gradOut []float32, ready func(param int, grad []float32)) (gradIn []float32, err error)
	BackwardWeights(chunk, slot int, ready func(param int, grad []float32)) error
	PredictChunk(chunk int, in []float32, scored bool) (out, losses []float32, err error)
}

// A Chunk describes consecutive layers of a Model, as worker.Chunk documents it.
type Chunk struct {
	In, Out         int
	GradIn, GradOut int
	Params          []int
	Reads           bool
}

// A Step holds the callbacks through which a pipeline stage loads the micro-batches of a training step and delivers
// their gradients.
type Step interface {
	// Load prepares the model for the forward pass of a micro-batch. The samples are needed only if inputs is set.
	Load(micro int, inputs bool)
	// Forwarded is called after a forward pass. The argument scored is true if that pass computed the loss.
	Forwarded(micro int, scored bool)
	// Reverse is called before a backward pass.
	Reverse(micro int)
	// Gradient receives one term of a parameter's gradient, and whether it is the first and the last in this step.
	Gradient(param int, grad []float32, first, last bool)
}

// A Stage is one rank's stage of a pipeline, in one generation.
type Stage struct {
	model                  Model
	index                  int
	activations, gradients *collective.Pipe
	activity               *steptime.Activity

	chunks  []Chunk
	inbox   []float32 // receive buffer
	message []float32 // output of the last action, input to the next

	step    Step
	terms   []int // by parameter: its gradient terms in a step, one per micro-batch and chunk
	arrived []int // by parameter: the terms received so far
	ready   func(param int, grad []float32)
}

// Open connects a stage with the given number of chunks to its neighbors in the group stages. microBatches is the
// largest number of micro-batches in a step. It is collective.
func Open(stages *collective.Comm, m Model, chunks, microBatches int, a *steptime.Activity) (*Stage, error) {
	s := &Stage{model: m, index: stages.Rank(), activity: a}
	s.ready = s.gradient
	n := stages.Size()
	next, previous := (s.index+1)%n, (s.index+n-1)%n
	if chunks == 1 && s.index == n-1 {
		next = topology.None
	}
	if chunks == 1 && s.index == 0 {
		previous = topology.None
	}
	buffers := chunks * microBatches // the most that any schedule has in flight; a pipe allocates them as needed
	var err error
	if s.activations, err = stages.Pipe("activations", next, previous, buffers); err != nil {
		return nil, err
	}
	if s.gradients, err = stages.Pipe("gradients", previous, next, buffers); err != nil {
		return nil, errors.Join(err, s.activations.Close())
	}
	return s, nil
}

// Close closes the pipes to the neighbors. The transport must be closed, or all messages must have arrived.
func (s *Stage) Close() error { return errors.Join(s.activations.Close(), s.gradients.Close()) }

// SetChunks describes the model's chunks. It must be called after each compilation, and before the first pass.
func (s *Stage) SetChunks(chunks []Chunk) {
	largest, params := 0, 0
	for _, c := range chunks {
		largest = max(largest, c.In, c.Out)
		for _, i := range c.Params {
			params = max(params, i+1)
		}
	}
	s.chunks, s.inbox, s.terms, s.arrived = chunks, make([]float32, largest), make([]int, params), make([]int, params)
}

// Reads reports whether any of the stage's chunks needs the samples.
func (s *Stage) Reads() bool {
	return slices.ContainsFunc(s.chunks, func(c Chunk) bool { return c.Reads })
}

// Train runs this stage's actions of a schedule, for which the model must have reserved memory. The loss is 0 on all
// stages but the last. Time spent waiting for a neighbor, the pipeline bubble, is recorded as steptime.Wait.
func (s *Stage) Train(schedule *topology.Schedule, step Step, timer *steptime.Timer) (loss float64, err error) {
	s.step, s.message = step, nil
	clear(s.arrived)
	clear(s.terms)
	for _, c := range s.chunks {
		for _, i := range c.Params {
			s.terms[i] += schedule.MicroBatches
		}
	}
	for _, a := range schedule.Actions[s.index] {
		s.activity.Set(steptime.Works)
		phase, c, l := steptime.Compute, &s.chunks[a.Chunk], 0.0
		switch a.Verb {
		case topology.ReceiveActivation:
			phase, err = steptime.Wait, s.receive(s.activations, c.In)
		case topology.ReceiveGradient:
			phase, err = steptime.Wait, s.receive(s.gradients, c.GradOut)
		case topology.SendActivation:
			phase, err = steptime.Comm, s.send(s.activations)
		case topology.SendGradient:
			phase, err = steptime.Comm, s.send(s.gradients)
		case topology.Forward:
			l, err = s.forward(a, c)
		case topology.Backward, topology.BackwardInput:
			step.Reverse(a.Micro)
			s.message, err = s.model.BackwardChunk(a.Chunk, a.Slot, s.message, s.ready)
		case topology.BackwardWeights:
			step.Reverse(a.Micro)
			err = s.model.BackwardWeights(a.Chunk, a.Slot, s.ready)
		}
		timer.Record(phase)
		if err != nil {
			return 0, err
		}
		loss += l
	}
	return loss, nil
}

func (s *Stage) forward(a topology.Action, c *Chunk) (loss float64, err error) {
	s.step.Load(a.Micro, c.Reads)
	if s.message, loss, err = s.model.ForwardChunk(a.Chunk, a.Slot, s.message); err != nil {
		return 0, err
	}
	s.step.Forwarded(a.Micro, c.Out == 0)
	return loss, nil
}

func (s *Stage) gradient(param int, grad []float32) {
	s.arrived[param]++
	s.step.Gradient(param, grad, s.arrived[param] == 1, s.arrived[param] == s.terms[param])
}

// receive waits for a message of n elements. Empty messages, such as gradients for frozen layers, are not sent.
func (s *Stage) receive(from *collective.Pipe, n int) error {
	s.message = s.inbox[:n]
	if n == 0 {
		return nil
	}
	s.activity.Set(steptime.Waits)
	defer s.activity.Set(steptime.Works)
	return from.Receive(kernels.Of(s.message))
}

// send sends the result of the last pass to a neighbor, unless it is empty.
func (s *Stage) send(to *collective.Pipe) error {
	if len(s.message) == 0 {
		return nil
	}
	s.activity.Set(steptime.Waits)
	defer s.activity.Set(steptime.Works)
	return to.Send(kernels.Of(s.message))
}

// Predict runs the model's current batch through this stage. Only the last stage gets outputs, and losses if scored
// is set. The other stages can proceed to their next batch meanwhile.
func (s *Stage) Predict(scored bool) (outputs, losses []float32, err error) {
	for i, c := range s.chunks {
		if err := s.receive(s.activations, c.In); err != nil {
			return nil, nil, err
		}
		if s.message, losses, err = s.model.PredictChunk(i, s.message, scored); err != nil || c.Out == 0 {
			return s.message, losses, err
		}
		if err := s.send(s.activations); err != nil {
			return nil, nil, err
		}
	}
	return nil, nil, nil
}

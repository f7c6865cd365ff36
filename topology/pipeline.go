package topology

import (
	"fmt"
	"slices"
	"strings"
)

// A PipelineKind is a pipeline-parallel schedule: the order in which stages process micro-batches.
type PipelineKind uint8

// The pipeline schedules. Below, p is the number of stages and m the number of micro-batches. In every schedule,
// each model chunk processes the micro-batches in ascending order, so gradients accumulate in the same order as on
// a single rank.
const (
	// OneForwardOneBackward is 1F1B (Narayanan et al., Memory-Efficient Pipeline-Parallel DNN Training, 2021). Its
	// bubble is (p−1)/(m+p−1) of the step, and a stage holds the activations of at most p micro-batches.
	OneForwardOneBackward PipelineKind = iota
	// GPipe runs all forward passes first (Huang et al., 2019). It has the same bubble as 1F1B, but holds the
	// activations of all m micro-batches.
	GPipe
	// Interleaved gives each stage v model chunks (Narayanan et al., Efficient Large-Scale Language Model Training
	// on GPU Clusters, 2021). Its bubble is (p−1)/(vm+p−1), and it sends v times as much data.
	Interleaved
	// ZeroBubble fills idle time with the computation of weight gradients (ZB-H1 in Qi et al., Zero Bubble Pipeline
	// Parallelism, 2024). Its bubble is about a third of 1F1B's, and every stage holds the activations of p
	// micro-batches.
	ZeroBubble
)

var pipelineNames = [...]string{OneForwardOneBackward: "1f1b", GPipe: "gpipe", Interleaved: "interleaved", ZeroBubble: "zero-bubble"}

// String returns the name of the schedule, as used in flags.
func (k PipelineKind) String() string {
	if int(k) >= len(pipelineNames) {
		return fmt.Sprintf("pipeline of unknown kind %d", uint8(k))
	}
	return pipelineNames[k]
}

// MarshalText implements encoding.TextMarshaler. It returns the same name as String.
func (k PipelineKind) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

// UnmarshalText parses the name of a schedule, ignoring case.
func (k *PipelineKind) UnmarshalText(name []byte) error {
	i := slices.Index(pipelineNames[:], strings.ToLower(string(name)))
	if i < 0 {
		return fmt.Errorf("unknown pipeline schedule %q; choose one of %s", name, strings.Join(pipelineNames[:], ", "))
	}
	*k = PipelineKind(i)
	return nil
}

// A Verb is the type of an [Action]: a compute pass, a send or a receive.
type Verb uint8

// The types of pipeline actions. Activations flow to the next stage and gradients to the previous one, wrapping
// around between the last stage and the first. Each direction is a FIFO channel. A receive blocks until its message
// arrives. A send copies its data, and blocks only while Schedule.Buffers messages are outstanding on its channel.
const (
	Forward           Verb = iota // forward pass; includes the loss in the model's last chunk
	Backward                      // BackwardInput and BackwardWeights combined
	BackwardInput                 // computes the gradient of the chunk's input
	BackwardWeights               // computes the gradients of the chunk's parameters
	ReceiveActivation             // receives the input of the next Forward
	SendActivation                // sends the output of the preceding Forward
	ReceiveGradient               // receives the output gradient for the next Backward or BackwardInput
	SendGradient                  // sends the input gradient from the preceding Backward or BackwardInput
)

var verbNames = [...]string{
	Forward: "forward", Backward: "backward", BackwardInput: "backward to the input", BackwardWeights: "backward to the weights",
	ReceiveActivation: "receive the activation", SendActivation: "send the activation",
	ReceiveGradient: "receive the gradient", SendGradient: "send the gradient",
}

// String returns a description of the verb.
func (v Verb) String() string {
	if int(v) >= len(verbNames) {
		return fmt.Sprintf("unknown verb %d", uint8(v))
	}
	return verbNames[v]
}

// Computes reports whether v is a compute pass rather than a send or a receive.
func (v Verb) Computes() bool { return v <= BackwardWeights }

// An Action is one operation that a stage performs on one micro-batch.
type Action struct {
	Verb  Verb
	Chunk int // index of the model chunk within the stage
	Micro int
	Slot  int // the chunk's activation buffer that the micro-batch uses from its first action to its last
}

// String returns a description of the action.
func (a Action) String() string {
	return fmt.Sprintf("%v (micro-batch %d, chunk %d, slot %d)", a.Verb, a.Micro, a.Chunk, a.Slot)
}

// A Schedule lists the actions of every pipeline stage for one training step. The model is split into Stages ×
// Chunks model chunks of consecutive layers, which are assigned to the stages round-robin. A chunk's index in the
// whole model is called its run (see [Schedule.Run]). Run r belongs to stage r % Stages, where its local index is r
// / Stages.
type Schedule struct {
	Kind                         PipelineKind
	Stages, Chunks, MicroBatches int
	Buffers                      int        // capacity of each channel in messages; large enough that no send blocks
	Actions                      [][]Action // per stage, in execution order
}

// maxPasses limits the number of forward passes in a schedule, which bounds its memory use.
const maxPasses = 1 << 20

// Pipeline builds a schedule. chunks is the number of model chunks per stage. Only Interleaved allows more than
// one, and for it 0 means 2. A pipeline with a single stage always has one chunk.
func Pipeline(kind PipelineKind, stages, chunks, microBatches int) (Schedule, error) {
	if kind == Interleaved && chunks == 0 {
		chunks = 2
	}
	switch {
	case int(kind) >= len(pipelineNames):
		return Schedule{}, fmt.Errorf("a %v: choose one of %s", kind, strings.Join(pipelineNames[:], ", "))
	case stages < 1 || microBatches < 1 || chunks < 0:
		return Schedule{}, fmt.Errorf("a pipeline of %d stages, %d chunks per stage and %d micro-batches: each must be at least 1",
			stages, chunks, microBatches)
	case chunks > 1 && kind != Interleaved:
		return Schedule{}, fmt.Errorf("%v has one chunk per stage, not %d; use %v", kind, chunks, Interleaved)
	case microBatches > maxPasses/stages/max(chunks, 1):
		return Schedule{}, fmt.Errorf("a pipeline of %d stages and %d micro-batches has more than %d forward passes; use fewer",
			stages, microBatches, maxPasses)
	}
	if chunks == 0 || stages == 1 {
		chunks = 1
	}
	s := Schedule{Kind: kind, Stages: stages, Chunks: chunks, MicroBatches: microBatches, Actions: make([][]Action, stages)}
	for stage := range stages {
		s.Actions[stage] = s.withMessages(stage, s.assignSlots(s.passes(stage)))
		kept := 0
		for chunk := range chunks {
			kept += s.SlotsOf(stage, chunk)
		}
		// Every message in flight belongs to a micro-batch that occupies a slot on one of the two stages.
		s.Buffers = max(s.Buffers, kept)
	}
	return s, nil
}

// Run returns the index of a stage's model chunk among all chunks of the model, in layer order.
func (s Schedule) Run(stage, chunk int) int { return chunk*s.Stages + stage }

// Slots returns the largest number of activation buffers (one per micro-batch in flight) that any model chunk of
// the stage uses.
func (s Schedule) Slots(stage int) (n int) {
	for _, a := range s.Actions[stage] {
		n = max(n, a.Slot+1)
	}
	return n
}

// SlotsOf returns the peak number of micro-batches whose activations the given model chunk of the stage holds at a
// time.
func (s Schedule) SlotsOf(stage, chunk int) (n int) {
	for _, a := range s.Actions[stage] {
		if a.Chunk == chunk {
			n = max(n, a.Slot+1)
		}
	}
	return n
}

// String returns a summary, such as "1f1b, 4 stages, 8 micro-batches".
func (s Schedule) String() string {
	text := fmt.Sprintf("%v, %s", s.Kind, count(s.Stages, "stage"))
	if s.Chunks > 1 {
		text += fmt.Sprintf(" of %d chunks", s.Chunks)
	}
	if s.MicroBatches == 1 {
		return text + ", 1 micro-batch"
	}
	return fmt.Sprintf("%s, %d micro-batches", text, s.MicroBatches)
}

package topology

import (
	"fmt"
	"slices"
	"strings"
)

// PipelineKind is an order in which the stages of a pipeline work on micro-batches.
type PipelineKind uint8

// The kinds of pipelines, for p stages and m micro-batches. In each, a run of layers meets the
// micro-batches in ascending order, so that gradients add up as they do on one rank.
const (
	// OneForwardOneBackward is 1F1B (Narayanan et al., Memory-Efficient Pipeline-Parallel DNN
	// Training, 2021). It idles (p−1)/(m+p−1) of the time and keeps at most p micro-batches.
	OneForwardOneBackward PipelineKind = iota
	// GPipe runs all forward passes first (Huang et al., 2019). It idles as long and keeps all m.
	GPipe
	// Interleaved gives each stage v runs of layers (Narayanan et al., Efficient Large-Scale Language
	// Model Training on GPU Clusters, 2021). It idles (p−1)/(vm+p−1) and sends v times as much.
	Interleaved
	// ZeroBubble fills waits with the gradients of weights (ZB-H1 of Qi et al., Zero Bubble Pipeline
	// Parallelism, 2024). It idles about a third as long as 1F1B, and every stage keeps p.
	ZeroBubble
)

var pipelineNames = [...]string{OneForwardOneBackward: "1f1b", GPipe: "gpipe", Interleaved: "interleaved", ZeroBubble: "zero-bubble"}

// String is the kind's name, as flags have it.
func (k PipelineKind) String() string {
	if int(k) >= len(pipelineNames) {
		return fmt.Sprintf("pipeline of unknown kind %d", uint8(k))
	}
	return pipelineNames[k]
}

// MarshalText is String, for JSON and flag.TextVar.
func (k PipelineKind) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

// UnmarshalText reads a kind's name, in either case.
func (k *PipelineKind) UnmarshalText(name []byte) error {
	i := slices.Index(pipelineNames[:], strings.ToLower(string(name)))
	if i < 0 {
		return fmt.Errorf("there is no pipeline %q: choose one of %s", name, strings.Join(pipelineNames[:], ", "))
	}
	*k = PipelineKind(i)
	return nil
}

// Verb is what an Action does.
type Verb uint8

// Activations go to the next stage and gradients to the one before, the last and the first being
// neighbours. Each of the two ways is first in, first out. A receive waits for its message. A
// send copies, and waits only while Schedule.Buffers messages of its way are not received.
const (
	Forward           Verb = iota // of the last run of layers: with the loss
	Backward                      // BackwardInput and BackwardWeights in one
	BackwardInput                 // the gradient of the run's input
	BackwardWeights               // the gradients of its parameters
	ReceiveActivation             // the input of the Forward that follows
	SendActivation                // the output of the Forward before
	ReceiveGradient               // of the output, for the Backward or BackwardInput that follows
	SendGradient                  // of the input, from the Backward or BackwardInput before
)

var verbNames = [...]string{
	Forward: "forward", Backward: "backward", BackwardInput: "backward to the input", BackwardWeights: "backward to the weights",
	ReceiveActivation: "receive the activation", SendActivation: "send the activation",
	ReceiveGradient: "receive the gradient", SendGradient: "send the gradient",
}

// String is the verb in words.
func (v Verb) String() string {
	if int(v) >= len(verbNames) {
		return fmt.Sprintf("unknown verb %d", uint8(v))
	}
	return verbNames[v]
}

// Computes reports whether the verb is a pass, and no message.
func (v Verb) Computes() bool { return v <= BackwardWeights }

// Action is one thing that a stage does with one micro-batch.
type Action struct {
	Verb  Verb
	Chunk int // which of the stage's runs of layers
	Micro int
	Slot  int // of that chunk, which holds the micro-batch from its first action to its last
}

// String is the action in words.
func (a Action) String() string {
	return fmt.Sprintf("%v (micro-batch %d, chunk %d, slot %d)", a.Verb, a.Micro, a.Chunk, a.Slot)
}

// Schedule is one step of a pipeline. The model is cut into Stages × Chunks runs of layers, and
// run r is chunk r / Stages of stage r % Stages.
type Schedule struct {
	Kind                         PipelineKind
	Stages, Chunks, MicroBatches int
	Buffers                      int        // messages that may be on one way at once; with so many no send waits
	Actions                      [][]Action // of each stage, one after the other
}

// mostPasses bounds the forward passes of a schedule, and so its memory.
const mostPasses = 1 << 20

// Pipeline makes a schedule. Only Interleaved has more than one chunk a stage, and 0 chunks are two
// there. A single stage always has one chunk.
func Pipeline(kind PipelineKind, stages, chunks, microBatches int) (Schedule, error) {
	if kind == Interleaved && chunks == 0 {
		chunks = 2
	}
	switch {
	case int(kind) >= len(pipelineNames):
		return Schedule{}, fmt.Errorf("a %v: choose one of %s", kind, strings.Join(pipelineNames[:], ", "))
	case stages < 1 || microBatches < 1 || chunks < 0:
		return Schedule{}, fmt.Errorf("a pipeline of %d stages, %d chunks a stage and %d micro-batches: want one or more of each", stages, chunks, microBatches)
	case chunks > 1 && kind != Interleaved:
		return Schedule{}, fmt.Errorf("%v has one chunk a stage, not %d: take %v", kind, chunks, Interleaved)
	case microBatches > mostPasses/stages/max(chunks, 1):
		return Schedule{}, fmt.Errorf("a pipeline of %d stages and %d micro-batches has more than %d forward passes: take fewer", stages, microBatches, mostPasses)
	}
	if chunks == 0 || stages == 1 {
		chunks = 1
	}
	s := Schedule{Kind: kind, Stages: stages, Chunks: chunks, MicroBatches: microBatches, Actions: make([][]Action, stages)}
	for stage := range stages {
		s.Actions[stage] = s.withMessages(stage, s.slotted(s.passes(stage)))
		kept := 0
		for chunk := range chunks {
			kept += s.SlotsOf(stage, chunk)
		}
		// A message on its way belongs to a micro-batch that one of its two stages keeps.
		s.Buffers = max(s.Buffers, kept)
	}
	return s, nil
}

// Run is which run of layers a chunk of a stage is.
func (s Schedule) Run(stage, chunk int) int { return chunk*s.Stages + stage }

// Slots is the most slots that any chunk of a stage uses.
func (s Schedule) Slots(stage int) (n int) {
	for _, a := range s.Actions[stage] {
		n = max(n, a.Slot+1)
	}
	return n
}

// SlotsOf is how many micro-batches a chunk of a stage keeps at once.
func (s Schedule) SlotsOf(stage, chunk int) (n int) {
	for _, a := range s.Actions[stage] {
		if a.Chunk == chunk {
			n = max(n, a.Slot+1)
		}
	}
	return n
}

// String says what the schedule is of: 1f1b, 4 stages, 8 micro-batches.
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

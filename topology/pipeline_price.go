package topology

import (
	"fmt"
	"time"
)

// Work holds the times that one model chunk needs for one micro-batch. A Backward action takes BackwardInput plus
// BackwardWeights.
type Work struct {
	Forward, BackwardInput, BackwardWeights time.Duration
	Message                                 time.Duration // time to send the chunk's output to the next chunk, or its gradient back
}

func (w Work) of(v Verb) time.Duration {
	switch v {
	case Forward:
		return w.Forward
	case BackwardInput:
		return w.BackwardInput
	case BackwardWeights:
		return w.BackwardWeights
	}
	return w.BackwardInput + w.BackwardWeights
}

// A Pass is a compute action with its predicted start and end.
type Pass struct {
	Action
	Start, End time.Duration
}

// Priced is a schedule with its predicted timeline, as returned by [Schedule.Price].
type Priced struct {
	Schedule
	Passes [][]Pass      // per stage
	Time   time.Duration // time until the last stage finishes
}

// Busy returns the total compute time of a stage.
func (p Priced) Busy(stage int) (busy time.Duration) {
	for _, pass := range p.Passes[stage] {
		busy += pass.End - pass.Start
	}
	return busy
}

// Idle returns the pipeline bubble: the fraction of the total time of all stages that is not spent computing.
func (p Priced) Idle() float64 {
	if p.Time == 0 {
		return 0
	}
	busy := 0.0
	for stage := range p.Passes {
		busy += float64(p.Busy(stage))
	}
	return 1 - busy/float64(p.Stages)/float64(p.Time)
}

// A channel holds the simulated messages from a pipeline stage to one of its neighbors.
type channel struct {
	sent     []stageMessage
	received []time.Duration // time at which each message was received
}

// A stageMessage is a simulated activation or gradient in transit. run is the index, in the whole model, of the
// chunk that receives it.
type stageMessage struct {
	run, micro int
	arrives    time.Duration
}

// pipelineSim is the state of a schedule's simulation.
type pipelineSim struct {
	Priced
	work                   []Work
	next                   []int           // index of each stage's next action
	now                    []time.Duration // clock of each stage
	activations, gradients []channel       // indexed by the sending stage
}

// Price simulates the schedule and returns its predicted timeline. work has one entry per model chunk, indexed by
// [Schedule.Run]. Price returns an error if a stage receives an unexpected message or if the stages deadlock.
func (s Schedule) Price(work []Work) (Priced, error) {
	if len(work) != s.Stages*s.Chunks {
		return Priced{}, fmt.Errorf("%v: got times for %d model chunks, want %d", s, len(work), s.Stages*s.Chunks)
	}
	n := s.Stages
	f := pipelineSim{
		Priced: Priced{Schedule: s, Passes: make([][]Pass, n)}, work: work,
		next: make([]int, n), now: make([]time.Duration, n), activations: make([]channel, n), gradients: make([]channel, n),
	}
	// A blocked stage can be unblocked only by a neighbor.
	for awake := naturals(n); len(awake) > 0; awake = awake[1:] {
		stage := awake[0]
		before := f.next[stage]
		if err := f.advance(stage); err != nil {
			return Priced{}, fmt.Errorf("%v: stage %d: %w", s, stage, err)
		}
		if f.next[stage] > before {
			awake = append(awake, (stage+1)%n, (stage+n-1)%n)
		}
	}
	for stage, next := range f.next {
		if next < len(s.Actions[stage]) {
			return Priced{}, fmt.Errorf("%v: stage %d waits forever to %v", s, stage, s.Actions[stage][next])
		}
		f.Time = max(f.Time, f.now[stage])
	}
	return f.Priced, nil
}

// advance simulates the actions of a stage until it blocks.
func (f *pipelineSim) advance(stage int) error {
	now := &f.now[stage]
	for ; f.next[stage] < len(f.Actions[stage]); f.next[stage]++ {
		a := f.Actions[stage][f.next[stage]]
		run := f.Run(stage, a.Chunk)
		if a.Verb.Computes() {
			end := *now + f.work[run].of(a.Verb)
			f.Passes[stage], *now = append(f.Passes[stage], Pass{a, *now, end}), end
			continue
		}
		w, other := f.channel(stage, run, a.Verb)
		if a.Verb.sends() {
			if older := len(w.sent) - f.Buffers; older >= len(w.received) {
				return nil
			} else if older >= 0 {
				*now = max(*now, w.received[older])
			}
			w.sent = append(w.sent, stageMessage{other, a.Micro, *now + f.work[min(run, other)].Message})
			continue
		}
		if len(w.received) == len(w.sent) {
			return nil
		}
		l := w.sent[len(w.received)]
		if l.run != run || l.micro != a.Micro {
			return fmt.Errorf("it expects to %v, but gets micro-batch %d for chunk %d", a, l.micro, l.run/f.Stages)
		}
		*now = max(*now, l.arrives)
		w.received = append(w.received, *now)
	}
	return nil
}

// channel returns the simulated message queue between pipeline stages that a model chunk uses for the send or
// receive v. run is that chunk's index in the whole model, and other is the index of the chunk that it communicates
// with.
func (f *pipelineSim) channel(stage, run int, v Verb) (w *channel, other int) {
	switch v {
	case SendActivation:
		return &f.activations[stage], run + 1
	case SendGradient:
		return &f.gradients[stage], run - 1
	case ReceiveActivation:
		return &f.activations[(stage+f.Stages-1)%f.Stages], run - 1
	}
	return &f.gradients[(stage+1)%f.Stages], run + 1
}

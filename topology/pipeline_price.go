package topology

import (
	"fmt"
	"time"
)

// Work is how long one micro-batch takes in one run of layers. Backward takes its two halves together.
type Work struct {
	Forward, BackwardInput, BackwardWeights time.Duration
	Message                                 time.Duration // of the run's output to the next run, or of its gradient back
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

// Pass is an action that computes, and when it does.
type Pass struct {
	Action
	Start, End time.Duration
}

// Priced is the predicted course of a schedule.
type Priced struct {
	Schedule
	Passes [][]Pass      // of each stage
	Time   time.Duration // until the last stage is done
}

// Busy is how long a stage computes.
func (p Priced) Busy(stage int) (busy time.Duration) {
	for _, pass := range p.Passes[stage] {
		busy += pass.End - pass.Start
	}
	return busy
}

// Idle is the share of all stages' time in which they don't compute: the bubble.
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

// way is the messages from a stage to one of its neighbours.
type way struct {
	sent     []letter
	received []time.Duration // when
}

// letter is a message for a run of layers.
type letter struct {
	run, micro int
	arrives    time.Duration
}

// flow is a schedule that is being played.
type flow struct {
	Priced
	work                   []Work
	next                   []int           // action of each stage
	now                    []time.Duration // of each stage
	activations, gradients []way           // by the stage that sends
}

// Price plays the schedule with one Work for each run of layers. It fails where a message is not
// the one that is expected, or where stages wait for each other.
func (s Schedule) Price(work []Work) (Priced, error) {
	if len(work) != s.Stages*s.Chunks {
		return Priced{}, fmt.Errorf("%v: the work of %d runs of layers, want %d", s, len(work), s.Stages*s.Chunks)
	}
	n := s.Stages
	f := flow{
		Priced: Priced{Schedule: s, Passes: make([][]Pass, n)}, work: work,
		next: make([]int, n), now: make([]time.Duration, n), activations: make([]way, n), gradients: make([]way, n),
	}
	// Only a neighbour can end a stage's wait.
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
			return Priced{}, fmt.Errorf("%v: stage %d waits for ever to %v", s, stage, s.Actions[stage][next])
		}
		f.Time = max(f.Time, f.now[stage])
	}
	return f.Priced, nil
}

// advance plays the actions of a stage until it has to wait.
func (f *flow) advance(stage int) error {
	now := &f.now[stage]
	for ; f.next[stage] < len(f.Actions[stage]); f.next[stage]++ {
		a := f.Actions[stage][f.next[stage]]
		run := f.Run(stage, a.Chunk)
		if a.Verb.Computes() {
			end := *now + f.work[run].of(a.Verb)
			f.Passes[stage], *now = append(f.Passes[stage], Pass{a, *now, end}), end
			continue
		}
		w, other := f.way(stage, run, a.Verb)
		if a.Verb.sends() {
			if older := len(w.sent) - f.Buffers; older >= len(w.received) {
				return nil
			} else if older >= 0 {
				*now = max(*now, w.received[older])
			}
			w.sent = append(w.sent, letter{other, a.Micro, *now + f.work[min(run, other)].Message})
			continue
		}
		if len(w.received) == len(w.sent) {
			return nil
		}
		l := w.sent[len(w.received)]
		if l.run != run || l.micro != a.Micro {
			return fmt.Errorf("it is to %v, and gets micro-batch %d for chunk %d", a, l.micro, l.run/f.Stages)
		}
		*now = max(*now, l.arrives)
		w.received = append(w.received, *now)
	}
	return nil
}

// way is where a message of a run travels, and the run at its other end.
func (f *flow) way(stage, run int, v Verb) (w *way, other int) {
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

package sweep

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/internal/control"
)

// study is all that is known of a search. Only events change it, so a file of them restores it.
type study struct {
	Plan
	space  space
	rungs  []int // epochs
	factor int   // one of so many trials goes on
	most   int   // trials

	trials []*trial
	tried  map[string]bool // keys of their points
}

// trial is one command line, and how it has fared.
type trial struct {
	number   int // from 1
	point    point
	rung     int       // that it has reached, or is to
	values   []float64 // of the metric, at each rung
	curve    []sample
	epochs   int  // that it has trained; 0 where its program counts none
	finished bool // its program has come to its end
	cause    string
	kind     control.Kind // of the cause
	saved    string       // newest checkpoint
	seconds  float64
}

// sample is the metric in an epoch.
type sample struct {
	Epoch int     `json:"epoch"`
	Value float64 `json:"value"`
}

func (t *trial) failed() bool { return t.cause != "" }

// due reports whether the trial has training to do.
func (t *trial) due() bool { return !t.failed() && len(t.values) == t.rung }

// value is the newest of a trial that has any.
func (t *trial) value() float64 { return t.values[len(t.values)-1] }

// The kinds of events.
const (
	created  = "created"
	promoted = "promoted"
	reached  = "reached"
	failed   = "failed"
)

// event is one change of a study.
type event struct {
	Event string `json:"event"`
	Trial int    `json:"trial"`

	Point    point             `json:"point,omitempty"`
	Settings map[string]string `json:"settings,omitempty"` // for who reads the file

	Value    *float64     `json:"value,omitempty"`
	Epochs   int          `json:"epochs,omitempty"`
	Curve    []sample     `json:"curve,omitempty"`
	Finished bool         `json:"finished,omitempty"`
	Saved    string       `json:"saved,omitempty"`
	Cause    string       `json:"cause,omitempty"`
	Kind     control.Kind `json:"kind,omitempty"`
	Seconds  float64      `json:"seconds,omitempty"`
}

// apply takes in an event, and refuses one that can't follow the others.
func (s *study) apply(e event) error {
	if e.Event == created {
		if e.Trial != len(s.trials)+1 || !s.space.has(e.Point) {
			return errors.New("a trial is out of order, or outside the ranges")
		}
		s.trials, s.tried[s.space.key(e.Point)] = append(s.trials, &trial{number: e.Trial, point: e.Point}), true
		s.most = max(s.most, e.Trial)
		return nil
	}
	if e.Trial < 1 || e.Trial > len(s.trials) {
		return fmt.Errorf("there is no trial %d", e.Trial)
	}
	t := s.trials[e.Trial-1]
	switch {
	case e.Event == promoted && s.paused(t):
		t.rung++
	case e.Event == reached && t.due() && e.Value != nil && len(e.Curve) > 0:
		t.values, t.epochs, t.curve, t.finished, t.saved = append(t.values, *e.Value), e.Epochs, e.Curve, e.Finished, e.Saved
	case e.Event == failed && t.due() && e.Cause != "":
		t.cause, t.kind = e.Cause, e.Kind
	default:
		return fmt.Errorf("trial %d can't have %q now", e.Trial, e.Event)
	}
	t.seconds += e.Seconds
	return nil
}

// complete reports whether a trial has trained for as long as any may.
func (s *study) complete(t *trial) bool { return t.finished || len(t.values) == len(s.rungs) }

// paused reports whether a trial waits at a rung, from which it could go on.
func (s *study) paused(t *trial) bool { return !t.failed() && !t.due() && !s.complete(t) }

// measured reports whether any trial has had a value.
func (s *study) measured() bool {
	return slices.ContainsFunc(s.trials, func(t *trial) bool { return len(t.values) > 0 })
}

// sorted is the trials that keep says, in an order.
func (s *study) sorted(keep func(*trial) bool, order func(a, b *trial) int) (some []*trial) {
	for _, t := range s.trials {
		if keep(t) {
			some = append(some, t)
		}
	}
	slices.SortStableFunc(some, order)
	return some
}

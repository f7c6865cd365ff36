package sweep

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/internal/control"
)

// A study is the complete state of a hyperparameter search. It changes only through events, so replaying them
// restores it.
type study struct {
	Plan
	space  space
	rungs  []int // the epochs at which trials are compared
	factor int   // one in factor trials is promoted
	most   int   // maximum number of trials

	trials []*trial
	tried  map[string]bool // keys of the trials' points
}

// A trial is one combination of hyperparameter values that the sweep trains with, and its results so far.
type trial struct {
	number   int // starting at 1
	point    point
	rung     int       // the rung that the trial has reached or is training toward
	values   []float64 // the metric at each rung
	curve    []sample
	epochs   int  // epochs trained; 0 if the program does not count epochs
	finished bool // the program ran to completion
	cause    string
	kind     control.Kind // the kind of failure
	saved    string       // newest checkpoint
	seconds  float64
}

// A sample is the metric's value in one epoch.
type sample struct {
	Epoch int     `json:"epoch"`
	Value float64 `json:"value"`
}

func (t *trial) failed() bool { return t.cause != "" }

// due reports whether the trial still has to be trained up to its current ASHA rung, that is, it has neither failed
// nor reported a value there.
func (t *trial) due() bool { return !t.failed() && len(t.values) == t.rung }

// value returns the metric at the last rung that the trial reached. The trial must have reached one.
func (t *trial) value() float64 { return t.values[len(t.values)-1] }

// The kinds of events in a study: a trial was created, was promoted to the next ASHA rung, reached a rung, or
// failed.
const (
	created  = "created"
	promoted = "promoted"
	reached  = "reached"
	failed   = "failed"
)

// An event is one change to a sweep's state, such as a new trial or a trial's result. Each event is a line of the
// state file.
type event struct {
	Event string `json:"event"`
	Trial int    `json:"trial"`

	Point    point             `json:"point,omitempty"`
	Settings map[string]string `json:"settings,omitempty"` // only for people who read the file

	Value    *float64     `json:"value,omitempty"`
	Epochs   int          `json:"epochs,omitempty"`
	Curve    []sample     `json:"curve,omitempty"`
	Finished bool         `json:"finished,omitempty"`
	Saved    string       `json:"saved,omitempty"`
	Cause    string       `json:"cause,omitempty"`
	Kind     control.Kind `json:"kind,omitempty"`
	Seconds  float64      `json:"seconds,omitempty"`
}

// apply updates the study with an event. It returns an error if the event is invalid in the study's current state.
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
		return fmt.Errorf("trial %d: unexpected event %q", e.Trial, e.Event)
	}
	t.seconds += e.Seconds
	return nil
}

// complete reports whether a trial's program has finished training, or the trial has reached the last ASHA rung.
func (s *study) complete(t *trial) bool { return t.finished || len(t.values) == len(s.rungs) }

// paused reports whether a trial is waiting at a rung and could be promoted.
func (s *study) paused(t *trial) bool { return !t.failed() && !t.due() && !s.complete(t) }

// measured reports whether any trial has reported a value of the metric.
func (s *study) measured() bool {
	return slices.ContainsFunc(s.trials, func(t *trial) bool { return len(t.values) > 0 })
}

// sorted returns the trials for which keep is true, stably sorted by order.
func (s *study) sorted(keep func(*trial) bool, order func(a, b *trial) int) (some []*trial) {
	for _, t := range s.trials {
		if keep(t) {
			some = append(some, t)
		}
	}
	slices.SortStableFunc(some, order)
	return some
}

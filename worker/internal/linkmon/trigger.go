package linkmon

import "time"

// A slowdown of the all-reduces must last at least this long, and for at least this many steps, before the links
// between hosts are measured again.
const (
	minObservation   = time.Second
	minObservedSteps = 3
)

// One all-reduce wait time counts as much longer than another if it exceeds longerFactor times the other, plus
// longerMargin.
const (
	longerFactor = 3
	longerMargin = time.Millisecond
)

// The minimum pauses between two measurements of the links between hosts. The factors multiply the time that the
// last measurement took.
const (
	pauseFactor       = 20  // if step times change
	repeatFactor      = 200 // if steps stay equally slow
	minRepeatInterval = 10 * time.Second
)

// A trigger decides on rank 0 when to measure the links again, from how long steps wait for their all-reduces.
type trigger struct {
	predict   func() time.Duration // expected all-reduce time; called lazily to keep recovery fast
	predicted time.Duration
	level     time.Duration // the established wait time per step
	unknown   bool          // a host's links were never measured
	slow      bool          // some link is slow
	due       bool

	afterChange, withoutChange time.Time // earliest next measurement, if step times change and if they do not

	since time.Time // start of the current observation
	steps int
	least time.Duration // shortest wait in the observation
}

func muchLonger(a, b time.Duration) bool { return a > longerFactor*b+longerMargin }

// step records how long a training step waited for its all-reduces, and sets w.due if recent waits call for
// measuring the links.
func (w *trigger) step(waited time.Duration, now time.Time) {
	if w.steps == 0 {
		w.since, w.least = now, waited
	}
	w.steps, w.least = w.steps+1, min(w.least, waited)
	if w.steps < minObservedSteps || now.Sub(w.since) < minObservation {
		return
	}
	w.steps = 0
	if w.predict != nil {
		w.predicted, w.predict = w.predict(), nil
		w.level = w.predicted
	}
	late := muchLonger(w.least, w.predicted)
	slower, faster := late && muchLonger(w.least, w.level), w.slow && muchLonger(w.level, w.least)
	// A plan may avoid a slow link, so step times may not show that it has recovered.
	w.due = w.unknown || faster || slower && !now.Before(w.afterChange) || (late || w.slow) && !now.Before(w.withoutChange)
	if w.due || !w.slow && w.least < w.level {
		w.level = w.least
	}
}

// measured records that a measurement of the links between hosts has just finished, and sets the earliest time for
// the next one. slow is true if a link is slow.
func (w *trigger) measured(slow bool, took time.Duration, now time.Time) {
	w.due, w.unknown, w.slow, w.steps = false, false, slow, 0
	w.afterChange, w.withoutChange = now.Add(pauseFactor*took), now.Add(max(repeatFactor*took, minRepeatInterval))
}

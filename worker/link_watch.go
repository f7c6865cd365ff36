package worker

import "time"

const (
	watchFor   = time.Second // a slowdown must last at least this long, and for at least watchSteps steps
	watchSteps = 3
	farTimes   = 3                // a wait is much longer than another if it exceeds it by this factor, plus farBy
	farBy      = time.Millisecond // smaller delays are ignored
	calmTimes  = 20               // pause after a measurement, in multiples of its duration
	againTimes = 200              // like calmTimes, but applies if steps stay equally slow
	againLeast = 10 * time.Second
)

// A linkWatch decides on rank 0 when to measure the links again, from how long steps wait for their all-reduces.
type linkWatch struct {
	predict   func() time.Duration // expected all-reduce time; called lazily to keep recovery fast
	predicted time.Duration
	level     time.Duration // the established wait time per step
	unknown   bool          // a host's links were never measured
	slow      bool          // some link is slow
	due       bool

	calm, again time.Time // earliest next measurement, with and without a change

	since time.Time // start of the current observation
	steps int
	least time.Duration // shortest wait in the observation
}

func farLonger(a, b time.Duration) bool { return a > farTimes*b+farBy }

// step records how long a training step waited for its all-reduces, and sets w.due if recent waits call for
// measuring the links.
func (w *linkWatch) step(waited time.Duration, now time.Time) {
	if w.steps == 0 {
		w.since, w.least = now, waited
	}
	w.steps, w.least = w.steps+1, min(w.least, waited)
	if w.steps < watchSteps || now.Sub(w.since) < watchFor {
		return
	}
	w.steps = 0
	if w.predict != nil {
		w.predicted, w.predict = w.predict(), nil
		w.level = w.predicted
	}
	late := farLonger(w.least, w.predicted)
	slower, faster := late && farLonger(w.least, w.level), w.slow && farLonger(w.level, w.least)
	// A plan may avoid a slow link, so step times may not show that it has recovered.
	w.due = w.unknown || faster || slower && !now.Before(w.calm) || (late || w.slow) && !now.Before(w.again)
	if w.due || !w.slow && w.least < w.level {
		w.level = w.least
	}
}

// measured records that a measurement of the links between hosts has just finished, and sets the earliest time for
// the next one. slow is true if a link is slow.
func (w *linkWatch) measured(slow bool, took time.Duration, now time.Time) {
	w.due, w.unknown, w.slow, w.steps = false, false, slow, 0
	w.calm, w.again = now.Add(calmTimes*took), now.Add(max(againTimes*took, againLeast))
}

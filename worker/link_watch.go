package worker

import "time"

const (
	watchFor   = time.Second // and watchSteps at least, all of which must be slow
	watchSteps = 3
	farTimes   = 3                // as long as expected, and farBy more, is far longer
	farBy      = time.Millisecond // less is no trouble
	calmTimes  = 20               // as long as a measurement took in vain passes before the next
	againTimes = 200              // the same where steps stay as slow as they were
	againLeast = 10 * time.Second
)

// linkWatch decides on rank 0 when links are measured again, by how long steps wait for their sums.
type linkWatch struct {
	predict   func() time.Duration // the time of a step's sums; it is called late, because a recovery has no time
	predicted time.Duration
	level     time.Duration // what steps are known to wait
	unknown   bool          // a host's links were never measured
	slow      bool          // a link is
	due       bool

	calm, again time.Time // before which a change, and no change, is no reason to measure

	since time.Time // of the steps at hand
	steps int
	least time.Duration // that one of them has waited
}

func farLonger(a, b time.Duration) bool { return a > farTimes*b+farBy }

// step takes in how long a step has waited.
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
	// A plan may avoid a slow link, so that steps don't show when it is mended.
	w.due = w.unknown || faster || slower && !now.Before(w.calm) || (late || w.slow) && !now.Before(w.again)
	if w.due || !w.slow && w.least < w.level {
		w.level = w.least
	}
}

// measured notes a measurement that has just ended.
func (w *linkWatch) measured(slow bool, took time.Duration, now time.Time) {
	w.due, w.unknown, w.slow, w.steps = false, false, slow, 0
	w.calm, w.again = now.Add(calmTimes*took), now.Add(max(againTimes*took, againLeast))
}

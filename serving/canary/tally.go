package canary

import "time"

// slack is a delay that never counts, because a version that is seldom asked has cold caches.
const slack = time.Millisecond

// tally counts answers and keeps the weight that follows from them. It reads no clock.
type tally struct {
	rules    Rules
	stage    Stage
	since    time.Time // that the stage began
	evidence Evidence
	why      string // it was rolled back

	// last is the time of the served version's latest answer, or 0 once it is in a pair. Both of a pair
	// meet the same machine, and a stall that delays many answers at once spoils only one pair.
	last time.Duration
}

func newTally(r Rules, now time.Time) tally {
	return tally{rules: r, stage: Stage{Weight: r.First}, since: now}
}

func (t *tally) over() bool { return t.stage.Weight == RolledBack || t.stage.Weight == Promoted }

// served counts an answer of the served version. Took is 0 if it ended with an error.
func (t *tally) served(failed bool, took time.Duration) {
	t.evidence.ServedFailed.add(one(failed))
	t.last = took
}

// tried counts an answer of the candidate, likewise.
func (t *tally) tried(failed bool, took time.Duration) {
	t.stage.Answers++
	t.evidence.Failed.add(one(failed))
	if took > 0 && t.last > 0 {
		t.evidence.Slower.add(one(float64(took-slack) > t.rules.Slower*float64(t.last)))
		t.last = 0
	}
}

// shadowed counts a shadow, and the share of its rows that disagreed if it has not failed.
func (t *tally) shadowed(failed bool, disagreed float64) {
	t.evidence.Failed.add(one(failed))
	if !failed {
		t.evidence.Disagreed.add(disagreed)
	}
}

// decide reports whether the weight has changed.
func (t *tally) decide(now time.Time) bool {
	t.stage.Lasted = now.Sub(t.since)
	weight, why := Decide(t.rules, t.stage, t.evidence)
	if weight == t.stage.Weight {
		return false
	}
	t.stage, t.since, t.why = Stage{Weight: weight}, now, why
	return true
}

func one(yes bool) float64 {
	if yes {
		return 1
	}
	return 0
}

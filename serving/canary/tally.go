package canary

import "time"

// slack is subtracted from a candidate version's latency before it is compared with the served version's, because a
// version with little traffic has cold caches.
const slack = time.Millisecond

// A tally holds the statistics of a canary trial, and the candidate's resulting weight (percentage of the
// requests). It never reads the clock.
type tally struct {
	rules    Rules
	stage    Stage
	since    time.Time // when the stage began
	evidence Evidence
	why      string // the reason for the rollback

	// last is the latency of the served version's latest response. The next candidate response is compared with it,
	// and then it is reset to 0. Pairing responses this way means that both saw the same machine load, and that a
	// stall that delays many responses affects only one comparison.
	last time.Duration
}

func newTally(r Rules, now time.Time) tally {
	return tally{rules: r, stage: Stage{Weight: r.First}, since: now}
}

func (t *tally) over() bool { return t.stage.Weight == RolledBack || t.stage.Weight == Promoted }

// served counts a response of the served version. took is 0 if the request ended with an error.
func (t *tally) served(failed bool, took time.Duration) {
	t.evidence.ServedFailed.add(one(failed))
	t.last = took
}

// tried counts a response of the candidate version and compares its latency with the served version's latest. took
// is 0 if the request ended with an error.
func (t *tally) tried(failed bool, took time.Duration) {
	t.stage.Answers++
	t.evidence.Failed.add(one(failed))
	if took > 0 && t.last > 0 {
		t.evidence.Slower.add(one(float64(took-slack) > t.rules.Slower*float64(t.last)))
		t.last = 0
	}
}

// shadowed counts a request that was mirrored to the candidate and, unless it failed, the fraction of its rows on
// which the two versions disagreed.
func (t *tally) shadowed(failed bool, disagreed float64) {
	t.evidence.Failed.add(one(failed))
	if !failed {
		t.evidence.Disagreed.add(disagreed)
	}
}

// decide applies [Decide] to the counts so far, and reports whether the candidate's weight changed.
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

// Package canary tries a new version of a model on a growing share of the requests, beside the one that
// is served. A pure function decides whether the share grows or falls to nothing.
//
//	request ─┬─ weight ─▶ candidate ── fails ─▶ served version
//	         └─ others ─▶ served version ┄ shadow ┄▶ candidate, compared and not answered
package canary

import (
	"fmt"
	"math"
	"time"
)

// Rules say how a candidate is tried, and what is worse.
type Rules struct {
	First   int           // percent of the requests that a candidate begins with, 1 to 99
	Shadow  float64       // percent of the served version's requests that the candidate computes too
	Answers int           // of the candidate at each weight, at least
	Time    time.Duration // at each weight, at least

	Failures     float64 // share of requests that it may fail on, beyond the served version's share
	Slower       float64 // times as long as the served version that most of its answers may take
	Disagreement float64 // share of the rows for which it may answer otherwise
	Distance     float64 // relative, beyond which two rows of numbers disagree
}

// Defaults are the rules of gorun serve, which has no default for First.
func Defaults() Rules {
	return Rules{Answers: 500, Failures: 0.001, Slower: 2, Disagreement: 0.1, Distance: 0.1}
}

// Share is how many of some requests were of a kind. A request of several rows may be so in part.
type Share struct {
	Count float64 `json:"count"`
	Of    int     `json:"of"`
}

func (s *Share) add(part float64) { s.Count, s.Of = s.Count+part, s.Of+1 }

func (s Share) rate() float64 { return s.Count / float64(max(s.Of, 1)) }

// odds is the logarithm of the evidence that a rollback needs: 1,000 to 1.
const odds = 3 * math.Ln10

// beyond reports whether the true share is above a limit, beyond chance. It is Robbins' mixture test
// (1970) with Jeffreys' prior. Its risk of a false yes stays below 1 in 1,000 however often it is asked.
func (s Share) beyond(limit float64) bool {
	if s.rate() <= limit {
		return false
	}
	lgamma := func(x float64) float64 { y, _ := math.Lgamma(x); return y }
	yes, no := s.Count, float64(s.Of)-s.Count
	mixture := lgamma(yes+0.5) + lgamma(no+0.5) - lgamma(yes+no+1) - math.Log(math.Pi)
	return mixture-yes*math.Log(limit)-no*math.Log1p(-limit) > odds
}

// atMost is three deviations above the share that was seen, and above 0 where none was.
func (s Share) atMost() float64 {
	return (s.Count + 3*math.Sqrt(s.Count) + 3) / float64(max(s.Of, 1))
}

// Evidence is what a trial has counted.
type Evidence struct {
	Failed       Share `json:"failed"`        // of the candidate's requests, shadows included
	ServedFailed Share `json:"served_failed"` // of the served version's, during the trial
	Slower       Share `json:"slower"`        // of pairs of an answer and the served version's last one before
	Disagreed    Share `json:"disagreed"`     // of shadows
}

// Stage is how far a candidate is with its present weight.
type Stage struct {
	Weight  int // percent
	Answers int
	Lasted  time.Duration
}

// Weights of a candidate, in percent.
const (
	RolledBack = 0
	halfway    = 50
	Promoted   = 100
)

// Decide returns the candidate's next weight, and why if that is RolledBack. A candidate that looks
// worse, but not yet beyond chance, keeps its weight until one or the other is clear.
func Decide(r Rules, s Stage, e Evidence) (weight int, why string) {
	switch {
	case e.Failed.beyond(r.Failures + e.ServedFailed.atMost()):
		return RolledBack, fmt.Sprintf("it failed on %.0f of %d requests, the served version on %.0f of %d",
			e.Failed.Count, e.Failed.Of, e.ServedFailed.Count, e.ServedFailed.Of)
	case e.Slower.beyond(0.5):
		return RolledBack, fmt.Sprintf("%.0f of %d answers took over %g times as long as the served version's", e.Slower.Count, e.Slower.Of, r.Slower)
	case e.Disagreed.beyond(r.Disagreement):
		return RolledBack, fmt.Sprintf("it disagreed with the served version on %.1f %% of the rows of %d requests, where --canary-disagreement allows %.4g %%",
			100*e.Disagreed.rate(), e.Disagreed.Of, 100*r.Disagreement)
	}
	few := r.Answers / 10
	early := s.Answers < r.Answers || s.Lasted < r.Time || e.Slower.Of < few || r.Shadow > 0 && e.Disagreed.Of < few
	doubtful := e.Failed.rate() > r.Failures+e.ServedFailed.rate() || e.Slower.rate() > 0.5 || e.Disagreed.rate() > r.Disagreement
	switch {
	case early || doubtful:
		return s.Weight, ""
	case s.Weight < halfway:
		return halfway, ""
	}
	return Promoted, ""
}

// Package canary (implementation detail) implements canary rollouts. It routes a growing fraction of the requests to a
// candidate version of a model, alongside the served version. The pure function [Decide] chooses whether to raise that
// fraction or roll back.
//
//	request ─┬─ canary's share ─▶ candidate ── if it fails ─▶ served version
//	         └─ the rest ───────▶ served version ┄ mirrored ┄▶ candidate, whose response is only compared
package canary

import (
	"fmt"
	"math"
	"time"
)

// Rules configure a canary trial: how the candidate version's percentage of the requests (its weight) grows, and
// when the candidate is rolled back.
type Rules struct {
	First   int           // initial percentage of requests for the candidate, 1 to 99
	Shadow  float64       // percentage of the served version's requests mirrored to the candidate
	Answers int           // minimum number of candidate responses at each weight
	Time    time.Duration // minimum time at each weight

	Failures     float64 // allowed failure rate, in excess of the served version's
	Slower       float64 // allowed latency ratio to the served version, for most responses
	Disagreement float64 // allowed fraction of rows with a different prediction
	Distance     float64 // relative distance beyond which two numeric rows disagree
}

// Defaults returns the default rules of gorun serve. It leaves Rules.First, the candidate's initial percentage of
// the requests, unset.
func Defaults() Rules {
	return Rules{Answers: 500, Failures: 0.001, Slower: 2, Disagreement: 0.1, Distance: 0.1}
}

// A Share is an observed proportion: Count out of Of requests had some property, such as failing. A request with
// several rows can count fractionally.
type Share struct {
	Count float64 `json:"count"`
	Of    int     `json:"of"`
}

func (s *Share) add(part float64) { s.Count, s.Of = s.Count+part, s.Of+1 }

func (s Share) rate() float64 { return s.Count / float64(max(s.Of, 1)) }

// odds is the significance threshold for rolling back a candidate: the natural logarithm of a likelihood ratio of
// 1,000 to 1.
const odds = 3 * math.Ln10

// beyond reports whether the true proportion that s estimates is significantly above limit. It uses Robbins'
// mixture test (1970) with Jeffreys' prior. The false positive rate stays below 1 in 1,000 however often the test
// is repeated.
func (s Share) beyond(limit float64) bool {
	if s.rate() <= limit {
		return false
	}
	lgamma := func(x float64) float64 { y, _ := math.Lgamma(x); return y }
	yes, no := s.Count, float64(s.Of)-s.Count
	mixture := lgamma(yes+0.5) + lgamma(no+0.5) - lgamma(yes+no+1) - math.Log(math.Pi)
	return mixture-yes*math.Log(limit)-no*math.Log1p(-limit) > odds
}

// atMost returns an upper bound on the true proportion that s estimates, three standard deviations above the
// observed one. The bound is positive even if the count is zero.
func (s Share) atMost() float64 {
	return (s.Count + 3*math.Sqrt(s.Count) + 3) / float64(max(s.Of, 1))
}

// Evidence holds the counts of failed, slow and disagreeing responses from which [Decide] judges a candidate
// version.
type Evidence struct {
	Failed       Share `json:"failed"`        // among the candidate's requests, including shadow requests
	ServedFailed Share `json:"served_failed"` // among the served version's requests during the trial
	Slower       Share `json:"slower"`        // among candidate responses paired with the preceding served response
	Disagreed    Share `json:"disagreed"`     // among shadow requests
}

// A Stage is one step of a canary trial: the candidate's current percentage of the requests, and how many responses
// and how much time it has had at that percentage.
type Stage struct {
	Weight  int // percent
	Answers int
	Lasted  time.Duration
}

// Special values of a candidate's weight, which is the percentage of the requests that are routed to it.
const (
	RolledBack = 0
	halfway    = 50
	Promoted   = 100
)

// Decide returns the candidate version's next weight (its percentage of the requests) and, if that is RolledBack,
// the reason. A candidate that looks worse, but not yet significantly, keeps its weight until the evidence is
// clear.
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

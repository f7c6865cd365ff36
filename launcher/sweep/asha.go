package sweep

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/control"
)

// Asynchronous successive halving (Li et al. 2020, "A System for Massively Parallel Hyperparameter
// Tuning", algorithm 2): a free slot promotes a trial that is in the best third of its rung so far, or
// else begins a new one. Nobody waits for a rung to fill.
//
//	epochs   1  ●●●●●●●●●
//	         3  ●●●
//	         9  ●

// next is the event that gives a free slot more work; false where there is none now.
func (s *study) next() (event, bool) {
	for rung := len(s.rungs) - 2; rung >= 0; rung-- {
		if t := s.promotable(rung, false); t != nil {
			return event{Event: promoted, Trial: t.number}, true
		}
	}
	if len(s.trials) < s.most {
		p := s.draw()
		return event{Event: created, Trial: len(s.trials) + 1, Point: p, Settings: s.space.settings(p)}, true
	}
	// The best of a rung that nobody else can reach goes on in any case, so that some trial comes to the end.
	for rung := range len(s.rungs) - 1 {
		if slices.ContainsFunc(s.trials, func(t *trial) bool { return t.due() && t.rung == rung }) {
			break
		}
		if t := s.promotable(rung, true); t != nil {
			return event{Event: promoted, Trial: t.number}, true
		}
	}
	return event{}, false
}

// promotable is the best trial that has earned a promotion from a rung; nil for none.
func (s *study) promotable(rung int, closed bool) *trial {
	all, places := s.standings(rung)
	if closed {
		places = max(places, 1)
	}
	for _, t := range all[:min(places, len(all))] {
		if t.rung == rung && s.paused(t) {
			return t
		}
	}
	return nil
}

// standings are the trials that have reached a rung, the best first, and how many of them go on. One that
// has failed, there or later, counts as the worst.
func (s *study) standings(rung int) (all []*trial, places int) {
	all = s.sorted(
		func(t *trial) bool { return len(t.values) > rung && !t.failed() },
		func(a, b *trial) int { return s.compare(a.values[rung], b.values[rung]) })
	arrived := len(all)
	for _, t := range s.trials {
		if t.failed() && t.rung >= rung {
			arrived++
		}
	}
	return all, arrived / s.factor
}

// compare is negative where a is the better value.
func (s *study) compare(a, b float64) int {
	if s.Maximize {
		return cmp.Compare(b, a)
	}
	return cmp.Compare(a, b)
}

// ranking is the trials that have a value and have not failed: those that have come further first, then
// the better ones. Complete ones have come equally far.
func (s *study) ranking() []*trial {
	height := func(t *trial) int {
		if s.complete(t) {
			return len(s.rungs)
		}
		return len(t.values)
	}
	return s.sorted(
		func(t *trial) bool { return len(t.values) > 0 && !t.failed() },
		func(a, b *trial) int { return cmp.Or(height(b)-height(a), s.compare(a.value(), b.value())) })
}

// best is the first of the ranking; nil for none.
func (s *study) best() *trial {
	if all := s.ranking(); len(all) > 0 {
		return all[0]
	}
	return nil
}

// runnersUp is how many trials of a rung keep their checkpoints, beside those that have earned a promotion.
const runnersUp = 8

// keeps are the trials whose checkpoints are worth their room. Any other that is promoted after all trains
// from the beginning, which costs time and changes no result.
func (s *study) keeps() map[*trial]bool {
	kept := map[*trial]bool{s.best(): true}
	for _, t := range s.trials {
		kept[t] = kept[t] || t.due()
	}
	for rung := range len(s.rungs) - 1 {
		all, places := s.standings(rung)
		for _, t := range all[:min(places+runnersUp, len(all))] {
			kept[t] = kept[t] || t.rung == rung && s.paused(t)
		}
	}
	return kept
}

// So many trials show by failing alike that the rest would. Where they diverge, a wide range may be why.
const (
	alikeFailures    = 8
	alikeDivergences = 16
)

var numbers = regexp.MustCompile(number)

// hopeless is the first trial if no trial has a value, and the first ones have all failed alike; else nil.
func (s *study) hopeless() *trial {
	if len(s.trials) == 0 || s.measured() {
		return nil
	}
	first, enough := s.trials[0], alikeFailures
	if first.kind == control.KindNonFinite {
		enough = alikeDivergences
	}
	if enough = min(enough, s.most); len(s.trials) < enough {
		return nil
	}
	for _, t := range s.trials[:enough] {
		if !t.failed() || s.gist(t) != s.gist(first) {
			return nil
		}
	}
	return first
}

// gist is the cause of a failure without what differs from trial to trial.
func (s *study) gist(t *trial) string {
	if t.kind == control.KindNonFinite {
		return string(t.kind)
	}
	cause := numbers.ReplaceAllString(t.cause, "")
	for _, d := range s.space.dims {
		for _, choice := range d.choices {
			cause = strings.ReplaceAll(cause, choice, "")
		}
	}
	return cause
}

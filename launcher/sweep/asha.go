package sweep

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/control"
)

// This file implements asynchronous successive halving, ASHA (Li et al. 2020, "A System for Massively Parallel
// Hyperparameter Tuning", algorithm 2). When a slot is free, it promotes a trial that is in the best third of its
// rung so far, or else starts a new trial. No trial waits for a rung to fill.
//
//	epochs   1  ●●●●●●●●●
//	         3  ●●●
//	         9  ●

// next decides how to use a free slot. It returns an event that promotes a paused trial to the next ASHA rung or
// creates a new trial. It returns false if there is currently no work.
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
	// Once no more trials can reach a rung, promote its best trial regardless, so that some trial reaches the last
	// rung.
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

// promotable returns the best paused trial that qualifies for promotion from the given ASHA rung, or nil. The
// closed parameter is true if no more trials can reach the rung. The rung's best trial then always qualifies.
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

// standings returns the trials that have reported a value at the given ASHA rung, best first, and how many of the
// best qualify for promotion. Failed trials are not returned, but those that failed at this rung or a later one
// still count as competitors when that number is computed.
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

// compare orders two values of the sweep's metric. It returns a negative number if a is better than b.
func (s *study) compare(a, b float64) int {
	if s.Maximize {
		return cmp.Compare(b, a)
	}
	return cmp.Compare(a, b)
}

// ranking returns the trials that have reported the metric and have not failed, best first: by the highest ASHA
// rung that they reached, and then by the metric's value. A trial that finished training counts as having reached
// the last rung.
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

// best returns the top-ranked trial, or nil.
func (s *study) best() *trial {
	if all := s.ranking(); len(all) > 0 {
		return all[0]
	}
	return nil
}

// runnersUp is the number of trials per ASHA rung that keep their checkpoints although they do not qualify for
// promotion yet.
const runnersUp = 8

// keeps returns the set of trials whose checkpoints should be kept: the best trial, unfinished trials, and paused
// trials that are likely to be promoted. If any other trial is promoted after all, it retrains from scratch, which
// costs time but does not change the result.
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

// A sweep gives up if this many initial trials all fail in the same way. The limit is higher for divergence, which
// a wide search range can cause.
const (
	alikeFailures    = 8
	alikeDivergences = 16
)

var numbers = regexp.MustCompile(number)

// hopeless detects a sweep that should be abandoned, because no trial has reported the metric and the initial
// trials all failed in the same way. It returns the first trial in that case, and otherwise nil.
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

// gist returns the cause of a trial's failure with numbers and hyperparameter values removed, so that the failures
// of different trials can be compared.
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

package sweep

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/words"
)

// An outcome classifies how a trial's job ended.
type outcome int

const (
	decided     outcome = iota // the trial has a value or has failed
	interrupted                // the trial can be resumed
	hostFailed                 // a host failed; the trial can be resumed on a working one
	fatal                      // any other trial would fail too
)

// kindSilent is the failure kind of a trial that succeeded without reporting the metric.
const kindSilent control.Kind = "unreported"

// judge classifies how a trial's job ended, given its verdict v. It also returns an event with the metric's value
// or the cause of the failure. limit is the epoch at which the job was to pause (--stop-after).
func judge(v job.Verdict, c *curve, limit int) (outcome, event) {
	if v.OK || v.Cause.Kind == control.KindPaused {
		return decided, measure(v, c, limit)
	}
	kind := v.Cause.Kind
	e := event{Event: failed, Kind: kind, Cause: strings.TrimPrefix(v.Cause.Detail, "failed: ")}
	if said := v.Cause.Stderr; kind == control.KindExit && len(said) > 0 {
		e.Cause += ": " + said[len(said)-1]
	}
	e.Cause = words.Line(e.Cause)
	own := kind == control.KindExit || kind == control.KindError // the exit status is the program's own
	switch {
	case kind == control.KindStopped && strings.Contains(e.Cause, control.ByTimeLimit):
		return fatal, e
	case kind == control.KindStopped && !strings.Contains(e.Cause, "gorun stop"):
		return interrupted, e
	case kind == control.KindHost, kind == control.KindLost, v.Status == control.StatusNoHost && !own,
		kind == control.KindLaunch && v.Status == control.StatusTemporary:
		return hostFailed, e
	case kind == control.KindLaunch, kind == control.KindCheckpoint && v.Status == control.StatusCheckpoint:
		return fatal, e
	}
	return decided, e
}

// measure returns the event that records a trial's metric value when its job has finished or paused. limit is the
// epoch at which the job was to pause. The event marks the trial as failed if the metric is missing or not finite.
func measure(v job.Verdict, c *curve, limit int) event {
	if v.OK {
		limit = 0
	}
	samples, value, known := c.samples(limit), math.NaN(), true
	switch {
	case c.metric == trainingLoss && len(samples) > 0:
		value = samples[len(samples)-1].Value
	case slices.Contains(v.NotFinite, c.metric):
	case v.Values.Has(c.metric):
		value = (*v.Values)[c.metric]
	case len(samples) > 0: // an earlier job of this trial reported it
		value = samples[len(samples)-1].Value
	default:
		known = false
	}
	switch {
	case !known:
		return event{Event: failed, Kind: kindSilent, Cause: unreported(v, c, limit)}
	case !finite(value):
		return event{Event: failed, Kind: control.KindNonFinite, Cause: words.Line(c.metric) + " is not finite"}
	}
	samples = slices.DeleteFunc(samples, func(s sample) bool { return !finite(s.Value) })
	epochs := cmp.Or(limit, c.epoch)
	if len(samples) == 0 { // the value was reported after the last step
		samples = []sample{{epochs, value}}
	}
	return event{Event: reached, Value: &value, Epochs: epochs, Curve: samples, Finished: v.OK, Saved: v.Saved}
}

func finite(x float64) bool { return !math.IsNaN(x) && !math.IsInf(x, 0) }

// unreported returns the error text for a job that did not report the requested metric. It lists the metrics that
// the job did report.
func unreported(v job.Verdict, c *curve, limit int) string {
	var names []string
	if v.Values != nil {
		names = slices.Sorted(maps.Keys(*v.Values))
	}
	if c.losses {
		names = append(names, trainingLoss)
	}
	when := ""
	if limit > 0 {
		when = fmt.Sprintf(" by the end of epoch %d", limit)
	}
	if names == nil {
		return words.Line(fmt.Sprintf("has not reported %s%s, nor anything else: call s.Report in Go, or hvd.report in Python", c.metric, when))
	}
	return words.Line(fmt.Sprintf("has not reported %s%s, only %s", c.metric, when, strings.Join(names, ", ")))
}

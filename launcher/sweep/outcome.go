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

// fate is what the end of a job means to its sweep.
type fate int

const (
	decided     fate = iota // the trial has a value, or has failed
	interrupted             // it goes on
	homeless                // it goes on where its host is not in the way
	fatal                   // no other trial would fare better
)

// kindSilent is the failure of a trial that has ended well without the metric.
const kindSilent control.Kind = "unreported"

// judge says what a verdict means. The event has the value, or the cause. limit is the job's --stop-after.
func judge(v job.Verdict, c *curve, limit int) (fate, event) {
	if v.OK || v.Cause.Kind == control.KindPaused {
		return decided, measure(v, c, limit)
	}
	kind := v.Cause.Kind
	e := event{Event: failed, Kind: kind, Cause: strings.TrimPrefix(v.Cause.Detail, "failed: ")}
	if said := v.Cause.Stderr; kind == control.KindExit && len(said) > 0 {
		e.Cause += ": " + said[len(said)-1]
	}
	e.Cause = words.Line(e.Cause)
	own := kind == control.KindExit || kind == control.KindError // the status is the program's
	switch {
	case kind == control.KindStopped && !strings.Contains(e.Cause, "gorun stop"):
		return interrupted, e
	case kind == control.KindHost, kind == control.KindLost, v.Status == control.StatusNoHost && !own,
		kind == control.KindLaunch && v.Status == control.StatusTemporary:
		return homeless, e
	case kind == control.KindLaunch, kind == control.KindCheckpoint && v.Status == control.StatusCheckpoint:
		return fatal, e
	}
	return decided, e
}

// measure finds the metric of a job that has trained for as long as it was to.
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
	case len(samples) > 0: // an earlier job of the trial has reported it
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
	if len(samples) == 0 { // it was reported after the last step
		samples = []sample{{epochs, value}}
	}
	return event{Event: reached, Value: &value, Epochs: epochs, Curve: samples, Finished: v.OK, Saved: v.Saved}
}

func finite(x float64) bool { return !math.IsNaN(x) && !math.IsInf(x, 0) }

// unreported names the metrics that a job has reported in the place of the one that is asked for.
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

package runs

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
)

const (
	// marks is the number of evenly spaced points at which the runs' metrics are compared, on both the step axis
	// and the time axis.
	marks = 4
	// smoothing is the width of the window over which the loss is averaged for a comparison, as a fraction of the
	// range that all runs cover.
	smoothing = 0.05
)

// A Comparison describes how runs differ. Each list of values has one entry per run, in order. An entry is null if
// the run has no value.
type Comparison struct {
	Runs     []Kept       `json:"runs"`
	Settings []Difference `json:"settings"` // only settings that differ
	Metrics  []Metric     `json:"metrics"`  // the loss first
	// SpeedUp is each run's throughput divided by that of the first run that has one.
	SpeedUp []*float64 `json:"speed_up"`
}

// A Difference is a setting, such as a program flag, whose value is not the same in all compared runs.
type Difference struct {
	Name   string    `json:"name"`
	Values []*string `json:"values"`
}

// A Metric compares one metric, such as the loss, across runs: at equal steps, at equal times and at the end.
// AtSteps is empty if the runs have no step in common.
type Metric struct {
	Name      string     `json:"name"`
	AtSteps   []Mark     `json:"at_steps"`
	AtSeconds []Mark     `json:"at_seconds"`
	Final     []*float64 `json:"final"`
}

// A Mark holds each compared run's value of a metric at one step or time that all of the runs reached.
type Mark struct {
	At     float64    `json:"at"`
	Values []*float64 `json:"values"`
}

// Compare returns the differences between recorded runs in their settings, metrics and throughput.
func Compare(all []Kept) Comparison {
	c := Comparison{Runs: all, Settings: differences(all), Metrics: []Metric{}, SpeedUp: speedUps(all)}
	firstStep, lastStep, lastTime := 0.0, math.Inf(1), math.Inf(1)
	for _, k := range all {
		firstStep, lastStep = max(firstStep, float64(k.FirstStep-1)), min(lastStep, float64(k.Steps))
		lastTime = min(lastTime, k.lastPoint())
	}
	for _, name := range metricNames(all) {
		m := Metric{
			Name:      name,
			AtSteps:   marksOf(all, name, steps, firstStep, lastStep, 1),
			AtSeconds: marksOf(all, name, seconds, 0, lastTime, 1000),
		}
		for _, k := range all {
			value, ok := k.Values[name]
			m.Final = append(m.Final, optional(value, ok))
		}
		c.Metrics = append(c.Metrics, m)
	}
	return c
}

func speedUps(all []Kept) []*float64 {
	ratios, base := make([]*float64, len(all)), 0.0
	for i, k := range all {
		if k.SamplesPerSecond > 0 {
			base = cmp.Or(base, k.SamplesPerSecond)
			ratios[i] = new(k.SamplesPerSecond / base)
		}
	}
	return ratios
}

// lastPoint returns the time in seconds of the run's last step that has a value.
func (k Kept) lastPoint() (last float64) {
	for _, c := range k.Curves {
		if len(c) > 0 {
			last = max(last, c[len(c)-1].Seconds)
		}
	}
	return last
}

// marksOf samples the named metric of every run at evenly spaced positions in the interval (from, to]. The axis
// argument determines whether positions are steps or seconds. Positions are rounded to multiples of 1/parts.
func marksOf(all []Kept, name string, on axis, from, to, parts float64) []Mark {
	found, window := []Mark{}, 0.0
	if name == lossName { // the loss of a single batch is too noisy
		window = smoothing * (to - from)
	}
	for i := 1.0; i <= marks && from < to; i++ {
		m, some := Mark{At: math.Round((from+(to-from)*i/marks)*parts) / parts}, false
		for _, k := range all {
			value := k.Curves[name].at(on, m.At, window)
			m.Values, some = append(m.Values, optional(value, !math.IsNaN(value))), some || !math.IsNaN(value)
		}
		if some && (len(found) == 0 || found[len(found)-1].At < m.At) {
			found = append(found, m)
		}
	}
	return found
}

func optional[T any](value T, there bool) *T {
	if !there {
		return nil
	}
	return &value
}

// metricNames returns the sorted metric names, with the loss first.
func metricNames(all []Kept) []string {
	seen := map[string]float64{}
	for _, k := range all {
		maps.Copy(seen, k.Values)
	}
	names := slices.Sorted(maps.Keys(seen))
	if at := slices.Index(names, lossName); at > 0 {
		names = slices.Insert(slices.Delete(names, at, at+1), 0, lossName)
	}
	return names
}

// differences returns the settings that differ, in command-line order, with gorun's settings after the program's.
func differences(all []Kept) []Difference {
	found := []Difference{}
	for i, k := range all {
		for _, s := range k.Settings {
			at := slices.IndexFunc(found, func(d Difference) bool { return d.Name == s.Name })
			if at < 0 {
				at, found = len(found), append(found, Difference{s.Name, make([]*string, len(all))})
			}
			found[at].Values[i] = &s.Value
		}
	}
	found = slices.DeleteFunc(found, func(d Difference) bool {
		return !slices.ContainsFunc(d.Values, func(v *string) bool { return v == nil || d.Values[0] == nil || *v != *d.Values[0] })
	})
	gorun := func(d Difference) bool { return strings.HasPrefix(d.Name, "gorun.") }
	others := slices.DeleteFunc(slices.Clone(found), gorun)
	return append(others, slices.DeleteFunc(found, func(d Difference) bool { return !gorun(d) })...)
}

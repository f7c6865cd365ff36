package worker

import (
	"fmt"
	"math"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/gorun-ml/gorun/internal/control"
)

// Limits on custom metrics.
const (
	mostValues    = 64 // number of distinct names
	mostNameBytes = 64
)

// values holds the custom metrics that the program has passed to Session.Report in this process.
type values struct {
	latest map[string]float64
	step   control.Values  // for the next report
	odd    control.Values  // names with non-finite values, for the next report
	fresh  map[string]bool // names reported in the current step; step may have older ones from a repeated loop body
	warned map[string]bool // by kind of mistake
}

// Report attaches a custom metric to the current step or, after the loop, to the last step. It appears in the
// metrics, at the end of an epoch, and in the verdict (the JSON record of how the job ended). Only rank 0's calls
// take effect, so use Mean to average a value over the ranks first. An invalid name or value is dropped with a
// warning.
func (s *Session) Report(name string, value float64) {
	if s.rank == 0 && !s.past {
		s.note(name, value)
	}
}

func checkValueName(name string) error {
	if name == "" || len(name) > mostNameBytes || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl) {
		return fmt.Errorf("%.80q is not a valid metric name: want 1 to %d bytes of text in one line", name, mostNameBytes)
	}
	if name == "loss" {
		return fmt.Errorf("%q is the training loss: give the metric another name", name)
	}
	return nil
}

// note stores the value of a custom metric for the next report to the launcher. An invalid name or value is left
// out, with a warning.
func (s *Session) note(name string, value float64) {
	v := &s.st.reported
	if v.latest == nil {
		v.latest, v.fresh, v.warned = map[string]float64{}, map[string]bool{}, map[string]bool{}
	}
	first := func(mistake string) bool {
		was := v.warned[mistake]
		v.warned[mistake] = true
		return !was
	}
	_, known := v.latest[name]
	switch {
	case !known && len(v.latest) == mostValues:
		if first("number") {
			s.Log("warning: %.80q and further metrics are left out: a job reports %d names at most", name, mostValues)
		}
		return
	case !known && checkValueName(name) != nil:
		if first("name") {
			s.Log("warning: %v", checkValueName(name))
		}
		return
	case math.IsNaN(value) || math.IsInf(value, 0):
		if first("value") {
			s.Log("warning: %.80q is %v after step %d: values that are not finite are left out", name, value, s.st.step)
		}
		if v.odd == nil {
			v.odd = control.Values{}
		}
		v.latest[name], v.odd[name] = value, 0
		return
	}
	if v.fresh[name] && first("twice") {
		s.Log("warning: %q is reported twice after step %d: the last value counts; give each metric a name of its own", name, s.st.step)
	}
	if v.step == nil {
		v.step = control.Values{}
	}
	v.latest[name], v.step[name], v.fresh[name] = value, value, true
}

// hold queues a step's report to the launcher. Rank 0 delays it until the next step begins, because the program may
// add metrics to it. Other ranks send it immediately.
func (s *Session) hold(r control.Report) {
	s.p.phases.renumber(&r)
	s.held = r
	if s.rank != 0 {
		s.release()
	}
}

// release sends the step report that Session.hold has delayed, if any, to the launcher. It first adds the custom
// metrics that the program has reported in the meantime.
func (s *Session) release() {
	clear(s.st.reported.fresh)
	if s.held.Size == 0 {
		return
	}
	if len(s.st.reported.step) > 0 {
		s.held.Values, s.st.reported.step = new(s.st.reported.step), nil
	}
	if len(s.st.reported.odd) > 0 {
		s.held.LeftOut, s.st.reported.odd = new(s.st.reported.odd), nil
	}
	s.p.job.Report(s.held) // best effort
	s.held = control.Report{}
	if c, ok := s.p.job.(*control.Client); ok {
		c.AwaitLease(s.ctx, s.gen.ID)
	}
}

// finalValues returns the last value of each custom metric, and the validation metrics of the final model.
func (s *Session) finalValues() *control.Values {
	final := control.Values{}
	for _, from := range []map[string]float64{s.st.reported.latest, s.Validated()} {
		for name, value := range from {
			if !math.IsNaN(value) && !math.IsInf(value, 0) {
				final[name] = value
			}
		}
	}
	if len(final) == 0 {
		return nil
	}
	return &final
}

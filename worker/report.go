package worker

import (
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// logProfile logs the operator timings of rank 0.
func (s *Session) logProfile() {
	m, ok := s.st.Model.(Profiler)
	if !ok {
		return
	}
	spent, runs := m.Profiled()
	if runs <= 0 {
		return
	}
	operators := make([]steptime.OperatorTime, len(spent))
	for i, x := range spent {
		operators[i] = steptime.OperatorTime(x)
	}
	for line := range strings.Lines(steptime.ProfileTable(operators, runs)) {
		s.Log("%s", strings.TrimRight(line, "\n"))
	}
}

// histograms returns histograms of the parameters on rank 0, if they are due after the step just applied.
func (s *Session) histograms() *control.Histograms {
	pace := &s.p.histograms
	if s.rank != 0 || pace.Every == 0 {
		return nil
	}
	replicated, ok := s.st.Foreign.(Replicated)
	if s.st.Foreign != nil && !ok {
		pace.Every = 0
		s.Log("warning: --histograms has no effect, because this program keeps its parameters in another framework")
		return nil
	}
	if s.st.fsdp != nil {
		pace.Every = 0
		s.Log("warning: --histograms has no effect, because with ShardParameters no rank has all parameters")
		return nil
	}
	due, warn := pace.Due(s.st.step, time.Now())
	if warn {
		s.Log("warning: --histograms %d: from step %d on histograms are limited to one per second: use a larger interval", pace.Every, s.st.step)
	}
	if !due {
		return nil
	}
	var params []Tensor
	if replicated != nil {
		params = replicated.Params()
	} else {
		params = s.st.Model.Params()
	}
	all := steptime.Histograms(params, func(t Tensor) { s.st.placement.DownloadRange(t, 0, len(t.Data.Bytes)) })
	return &all
}

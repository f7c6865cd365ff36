package worker

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"math"
	"os"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/worker/internal/aliasing"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// A reporter sends step reports and metrics to the launcher, and writes flight records.
type reporter struct {
	*rankGroup
	p    *process
	st   *State
	held control.Report // the last step's report, until it is sent
}

// logProfile logs the operator timings of rank 0.
func (r *reporter) logProfile() {
	m, ok := r.st.Model.(Profiler)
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
		r.log("%s", strings.TrimRight(line, "\n"))
	}
}

// histograms returns histograms of the parameters on rank 0, if they are due after the step just applied.
func (r *reporter) histograms() *control.Histograms {
	pace := &r.p.histograms
	if r.rank != 0 || pace.Every == 0 || r.st.Model == nil && r.st.Foreign == nil {
		return nil
	}
	replicated, ok := r.st.Foreign.(Replicated)
	if r.st.Foreign != nil && !ok {
		pace.Every = 0
		r.log("warning: --histograms has no effect, because this program keeps its parameters in another framework")
		return nil
	}
	if r.st.ShardParameters {
		pace.Every = 0
		r.log("warning: --histograms has no effect, because with ShardParameters no rank has all parameters")
		return nil
	}
	due, warn := pace.Due(r.st.step, time.Now())
	if warn {
		r.log("warning: --histograms %d: from step %d on histograms are limited to one per second: use a larger interval", pace.Every, r.st.step)
	}
	if !due {
		return nil
	}
	var params []Tensor
	if replicated != nil {
		params = replicated.Params()
	} else {
		params = aliasing.Params(r.st.Model)
	}
	all := steptime.Histograms(internalTensors(params), func(t tensor.Tensor) { r.st.placement.DownloadRange(t, 0, len(t.Data.Bytes)) })
	return &all
}

// Benchmark reports whether the job was started by gorun bench scaling. In such a job, Save and the packages export
// and pretrained write nothing. A program that writes results in another way should skip that too.
func (s *Session) Benchmark() bool { return s.p.guards.Benchmark }

// machineID returns a digest of the kernel's boot ID and this process's CPU affinity, or "" if the system does not
// provide them.
func machineID() string {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	status, _ := os.ReadFile("/proc/self/status") // on error, use the boot ID alone
	_, cpus, _ := strings.Cut(string(status), "Cpus_allowed_list:")
	cpus, _, _ = strings.Cut(cpus, "\n")
	sum := sha256.Sum256(append(boot, cpus...))
	return hex.EncodeToString(sum[:6])
}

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
	if s.rank == 0 && !s.at.Past {
		s.reporter.addMetric(name, value)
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

// addMetric stores the value of a custom metric for the next report to the launcher. An invalid name or value is left
// out, with a warning.
func (r *reporter) addMetric(name string, value float64) {
	v := &r.st.reported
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
			r.log("warning: %.80q and further metrics are left out: a job reports %d names at most", name, mostValues)
		}
		return
	case !known && checkValueName(name) != nil:
		if first("name") {
			r.log("warning: %v", checkValueName(name))
		}
		return
	case math.IsNaN(value) || math.IsInf(value, 0):
		if first("value") {
			r.log("warning: %.80q is %v after step %d: values that are not finite are left out", name, value, r.st.step)
		}
		if v.odd == nil {
			v.odd = control.Values{}
		}
		v.latest[name], v.odd[name] = value, 0
		return
	}
	if v.fresh[name] && first("twice") {
		r.log("warning: %q is reported twice after step %d: the last value counts; give each metric a name of its own", name, r.st.step)
	}
	if v.step == nil {
		v.step = control.Values{}
	}
	v.latest[name], v.step[name], v.fresh[name] = value, value, true
}

// queue completes the last step's report. Rank 0 delays it until the next step begins, because the program may
// add metrics to it. Other ranks send it immediately.
func (r *reporter) queue(report control.Report, timings *steptime.Timer) {
	report.Member, report.Rank, report.Generation, report.Size = r.p.self.ID, r.rank, r.gen.ID, r.size
	report.Step, report.T = r.st.step, float64(time.Now().UnixMicro())/1e6
	if report.NoLoss || math.IsNaN(report.Loss) || math.IsInf(report.Loss, 0) {
		report.NotFinite, report.Loss = true, 0
	}
	report.Histograms = r.histograms()
	timings.Close(&report)
	r.p.phases.renumber(&report)
	r.held = report
	if r.rank != 0 {
		r.flush()
	}
}

// flush sends the step report that reporter.queue has delayed, if any, to the launcher. It first adds the custom
// metrics that the program has reported in the meantime.
func (r *reporter) flush() {
	clear(r.st.reported.fresh)
	if r.held.Size == 0 {
		return
	}
	if len(r.st.reported.step) > 0 {
		r.held.Values, r.st.reported.step = new(r.st.reported.step), nil
	}
	if len(r.st.reported.odd) > 0 {
		r.held.LeftOut, r.st.reported.odd = new(r.st.reported.odd), nil
	}
	r.p.job.Report(r.held) // best effort
	r.held = control.Report{}
	if c, ok := r.p.job.(*control.Client); ok {
		c.AwaitLease(r.ctx, r.gen.ID)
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

// stepReport returns the report of a step that Train has applied or skipped.
func (s *Session) stepReport(step Step, loss float64, skipped bool) control.Report {
	from := s.shares.From
	_, _, done := s.shares.Find(from, step.Number, s.replicas())
	r := control.Report{
		Steps: s.shares.Total(from, s.replicas()),
		Epoch: step.Epoch + 1, Epochs: s.shares.Epochs,
		StepOfEpoch: done + 1, StepsPerEpoch: s.shares.StepsInEpoch(from, step.Epoch, s.replicas()), Samples: step.Weight,
		Skipped: skipped, Loss: loss, NoLoss: s.stepper.ignored.all(step.Weight),
	}
	if !math.IsInf(s.stepper.norm, 0) && !math.IsNaN(s.stepper.norm) {
		r.GradNorm = s.stepper.norm
	}
	return r
}

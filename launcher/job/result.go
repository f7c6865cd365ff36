package job

import (
	"maps"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/words"
)

// Verdict returns the job's result as of now.
func (j *Job) Verdict(now time.Time) Verdict {
	v := Verdict{
		Job: j.Job, OK: j.cause == nil, Status: j.status, Cause: j.cause,
		Generations: j.generations(), Steps: j.steps, Restarts: j.restarts + j.forgiven, Saved: j.saves.path, Run: j.saves.run,
		Values: control.Merged(j.values, j.finalValues), Bundle: j.bundle,
		Seconds: now.Sub(j.Started).Seconds(), Started: float64(j.Started.UnixMicro()) / 1e6,
		NotFinite: slices.DeleteFunc(slices.Clone(j.leftOut), j.finalValues.Has), SamplesPerSecond: j.throughput,
	}
	if len(j.cpuFallbacks) > 0 {
		v.CPUFallback = j.cpuFallbacks[0]
	}
	if j.resized {
		v.Resized = j.top
	}
	j.judgeMaxSteps(&v)
	if j.stopped != 0 && j.stopped != syscall.SIGINT && j.Checkpoint && j.saves.path != "" {
		v.Status = control.StatusTemporary
	}
	j.judgeSaves(&v)
	// Reports of earlier steps may arrive after the failure report.
	if c := v.Cause; c != nil && c.Times == 0 {
		c.Step = max(c.Step, j.steps)
	}
	v.unfit = j.unfit()
	if v.OK && (j.hasJoined() || v.MaxStepsReached) {
		v.Summary = j.summary(now, v.MaxStepsReached)
	}
	return v
}

// generations returns the number of generations (periods with fixed membership) so far. For a program that doesn't
// use the worker API, it returns the number of times that the ranks were started.
func (j *Job) generations() uint64 {
	switch {
	case !j.hasJoined():
		return uint64(j.attempt)
	case j.gen.Done:
		return j.gen.ID - 1 // the last generation only marks the job as done
	default:
		return j.gen.ID
	}
}

// unfit reports whether the job failed before its first step because the ranks rejected the checkpoint that it
// resumed from. See Verdict.Unfit.
func (j *Job) unfit() bool {
	refused := j.status == control.StatusUsage || j.status == control.StatusDisagree
	return refused && j.saves.path != "" && j.saves.path == j.saves.resumed.Path && j.steps <= j.saves.resumed.Step
}

// summary returns the final line of a successful training job.
func (j *Job) summary(now time.Time, maxSteps bool) string {
	var phrases []string
	for _, phase := range slices.Sorted(maps.Keys(j.summaries)) {
		phrases = append(phrases, j.summaries[phase]...)
	}
	if len(j.gen.Members) > 0 {
		phrases = append(phrases, j.members[j.gen.Members[0].ID].summary...)
	}
	switch {
	case maxSteps:
		phrases = append(phrases, j.maxStepsPhrases()...)
	case j.epochs > 0:
		phrases = append(phrases, words.Plural(j.epochs, "epoch"))
	case j.steps > 0:
		phrases = append(phrases, words.Plural(j.steps, "step"))
	}
	if j.throughput > 0 {
		phrases = append(phrases, words.Rate(j.throughput)+" samples/s")
	}
	return words.Line(strings.Join(append(phrases, words.Lasted(now.Sub(j.Started))), " · "))
}

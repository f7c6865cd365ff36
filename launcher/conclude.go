package launcher

import (
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/rs/zerolog"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/logs"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/process"
	"github.com/gorun-ml/gorun/launcher/words"
)

// refused is the verdict of a job that did not come to start its ranks.
func (l *launch) refused(err error) job.Verdict {
	v := job.Verdict{
		Job: l.job, Status: control.StatusTemporary, Seconds: time.Since(l.began).Seconds(),
		Started: float64(l.began.UnixMicro()) / 1e6,
		Cause:   &job.Cause{Rank: -1, Host: l.host, Kind: control.KindLaunch, Detail: err.Error()},
	}
	var r *Refusal
	var s errSignalled
	switch {
	case errors.As(err, &r):
		v.Status = r.Status
		v.Cause.Stderr = r.Lines[:min(len(r.Lines), process.TailLines)]
	case errors.As(err, &s):
		v.Status = 128 + int(s.signal)
		v.Cause.Kind = control.KindStopped
	}
	return v
}

// conclude tells the verdict, and why it was refused if it was.
func (l *launch) conclude(v job.Verdict, refused error) int {
	v.Resume = l.resumeAfter(v)
	var last logs.Lines
	log := l.manner().Logger(&last)
	for _, err := range l.uploads.end() { // before the verdict, which others wait for
		log.Warn().Msg(err.Error())
	}
	switch {
	case refused != nil:
		tellRefusal(log, refused, v.Status)
	case v.OK && (l.Quiet || l.Own && !v.MaxStepsReached): // gorun says itself what came of its own programs
	case v.OK && v.Summary != "":
		log.Info().Str(logs.Kind, logs.Result).Int("status", v.Status).Uint64("generation", v.Generations).Int("step", v.Steps).Msg(v.Summary)
	case v.OK && l.style().ForMachines() && !l.Detach: // people see that it has ended
		log.Info().Str(logs.Kind, logs.Result).Int("status", v.Status).Msg("job " + v.Job + " has finished")
	case !v.OK:
		l.tellFailure(log, v)
	}
	if l.Verdict != "" && !(l.Detach && v.OK) { // which is how the job began, not how it ended
		if err := l.writeVerdict(v); err != nil {
			log.Error().Msg(err.Error())
			if v.OK {
				v.Status, v.OK, v.Cause = control.StatusCheckpoint, false, &job.Cause{Rank: -1, Host: l.host, Kind: control.KindLaunch, Detail: err.Error()}
			}
		}
	}
	if l.Failure != "" && v.Cause != nil {
		if err := writeFailure(v, l.Failure); err != nil {
			log.Warn().Msg("the platform won't show why: " + err.Error())
		}
	}
	if l.out == nil {
		for _, line := range last {
			_, _ = fmt.Fprintln(l.Stderr, line) // there is nowhere else to say it
		}
		return v.Status
	}
	_ = l.out.Close(last...) // there is nowhere else to say it
	return v.Status
}

// tellRefusal says why a job was not started.
func tellRefusal(log zerolog.Logger, err error, status int) {
	said := log.Error().Int("status", status)
	var r *Refusal
	if errors.As(err, &r) && len(r.Lines) > 0 {
		said.Strs(logs.Output, r.Lines)
	}
	said.Msg(words.Line(err.Error()))
}

// tellFailure says why a job has failed.
func (l *launch) tellFailure(log zerolog.Logger, v job.Verdict) {
	if l.Quiet {
		for _, line := range v.Cause.Stderr {
			log.Error().Int("rank", v.Cause.Rank).Str(logs.Stream, "stderr").Msg(line)
		}
	}
	if v.Flight != "" && !l.Quiet {
		log.Error().Msg("what its ranks did last is in " + v.Flight)
	}
	said := log.Error().Int("status", v.Status).Uint64("generation", v.Generations).Int("step", v.Steps).Str("host", v.Cause.Host)
	if v.Cause.Rank >= 0 {
		said.Int("rank", v.Cause.Rank)
	}
	said.Msg(v.Line())
}

// Refuse tells a refusal that came before Run could be called, such as a flag that does not
// exist: one line, and the verdict file if there is to be one. It returns the exit status.
func Refuse(err error, verdict string, stderr *os.File) int {
	return Options{Verdict: verdict, Stderr: stderr}.Refuse(err)
}

// Refuse is the function of that name, in the format that the options ask for.
func (o Options) Refuse(err error) int {
	l := &launch{Options: o, began: time.Now()}
	l.host, _ = os.Hostname()
	return l.conclude(l.refused(err), err)
}

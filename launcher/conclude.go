package launcher

import (
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/rs/zerolog"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/internal/logs"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/process"
	"github.com/gorun-ml/gorun/launcher/words"
)

// refused returns the verdict (the record of how a job ended) for a job that failed with err before its ranks
// started.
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

// bringBack copies the files that ranks saved in temporary directories on other hosts into the launcher's working
// directory. It returns the job's result, v, with the paths of those files updated. firstHost is the host of rank
// 0. A signal cancels the copy and leaves the files on their hosts.
func (l *launch) bringBack(c *remoteAgents, firstHost string, v job.Verdict, signals <-chan os.Signal) job.Verdict {
	for _, agent := range c.folders.Pending() {
		c.agents.Order(agent, control.AgentOrder{End: true})
	}
	ctx, done := untilSignal(signals)
	c.folders.Await(ctx, l.hostTimeout())
	_ = done() // the exit status is already decided
	c.folders.Place(firstHost)
	for _, line := range c.folders.Warnings() {
		l.out.Warn(line)
	}
	return c.folders.CorrectVerdict(v, firstHost, l.host, l.dir)
}

// conclude prints the job's outcome, writes it to the --verdict file, and returns gorun's exit status. refused is
// the error that kept the job from starting, if any.
func (l *launch) conclude(v job.Verdict, refused error) int {
	v.Resume = l.resumeAfter(v)
	var last logs.Lines
	log := l.manner().Logger(&last)
	for _, err := range l.uploads.End() { // finish before writing the verdict, which other programs wait for
		log.Warn().Msg(err.Error())
	}
	switch {
	case refused != nil:
		logRefusal(log, refused, v.Status)
	case v.OK && (l.Quiet || l.Own && !v.MaxStepsReached): // gorun's built-in programs print their own results
	case v.OK && v.Summary != "":
		log.Info().Str(logs.Kind, logs.Result).Int("status", v.Status).Uint64("generation", v.Generations).Int("step", v.Steps).Msg(v.Line())
	case v.OK && l.style().ForMachines() && !l.Detach: // on a terminal, the exit is obvious
		log.Info().Str(logs.Kind, logs.Result).Int("status", v.Status).Msg("job " + v.Job + " has finished")
	case !v.OK:
		l.logFailure(log, v)
	}
	if l.Verdict != "" && !(l.Detach && v.OK) { // a successful detach only means that the job has started
		if err := l.writeVerdict(v); err != nil {
			log.Error().Msg(err.Error())
			if v.OK {
				v.Status, v.OK, v.Cause = control.StatusCheckpoint, false, &job.Cause{Rank: -1, Host: l.host, Kind: control.KindLaunch, Detail: err.Error()}
			}
		}
	}
	if err := l.markFinished(v); err != nil {
		log.Warn().Msg("cannot mark the run as finished: " + err.Error() + ": pass --resume=false to the next experiment")
	}
	if l.Failure != "" && v.Cause != nil {
		if err := writeFailure(v, l.Failure); err != nil {
			log.Warn().Msg("cannot report the failure to the platform: " + err.Error())
		}
	}
	if l.out == nil {
		for _, line := range last {
			_, _ = fmt.Fprintln(l.Stderr, line) // nowhere to report a write error
		}
		return v.Status
	}
	_ = l.out.Close(last...) // nowhere to report a write error
	return v.Status
}

// logRefusal logs why a job was not started.
func logRefusal(log zerolog.Logger, err error, status int) {
	said := log.Error().Int("status", status)
	var r *Refusal
	if errors.As(err, &r) && len(r.Lines) > 0 {
		said.Strs(logs.Output, r.Lines)
	}
	said.Msg(words.Line(err.Error()))
}

// logFailure logs why a job failed.
func (l *launch) logFailure(log zerolog.Logger, v job.Verdict) {
	if l.Quiet {
		for _, line := range v.Cause.Stderr {
			log.Error().Int("rank", v.Cause.Rank).Str(logs.Stream, "stderr").Msg(line)
		}
	}
	if v.Flight != "" && !l.Quiet {
		log.Error().Msg("the ranks' last operations are recorded in " + v.Flight)
	}
	said := log.Error().Int("status", v.Status).Uint64("generation", v.Generations).Int("step", v.Steps).Str("host", v.Cause.Host)
	if v.Cause.Rank >= 0 {
		said.Int("rank", v.Cause.Rank)
	}
	said.Msg(v.Line())
}

// Refuse reports an error that occurred before Run could be called, such as an unknown flag. It prints one line,
// writes the verdict file if verdict is not empty, and returns the exit status.
func Refuse(err error, verdict string, stderr *os.File) int {
	return Options{Verdict: verdict, Stderr: stderr}.Refuse(err)
}

// Refuse is like the function [Refuse], but uses the log format in o.
func (o Options) Refuse(err error) int {
	l := &launch{Options: o, began: time.Now()}
	l.host, _ = os.Hostname()
	return l.conclude(l.refused(err), err)
}

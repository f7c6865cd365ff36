package job

import (
	"fmt"
	"math"
	"strings"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/words"
)

// A job that ends early always takes the same path, whatever the reason. Ranks are asked to stop. Ranks with
// unsaved steps are neither signaled nor killed until they have saved them; see saves.go.

const (
	// echoWithin is the period in which a repeated signal counts as the same stop request. It is needed because
	// closing a terminal sends two signals, and so does timeout(1).
	echoWithin = 500 * time.Millisecond
	// exitFactor limits how long a program may keep running after worker.Run returns, as a multiple of the grace
	// period. With the default grace period, the limit is an hour.
	exitFactor = 720
)

// blame fails the job, with the exit or reported failure of worker process c as the root cause.
func (j *Job) blame(c *candidate, now time.Time) {
	cause, status := causeOf(c, j.steps)
	j.fail(cause, status, now)
}

// fail ends the job. Only the first cause is kept, because later failures are its consequences.
func (j *Job) fail(cause Cause, status int, now time.Time) {
	if j.cause != nil || j.phase == over {
		return
	}
	j.cause, j.status = &cause, status
	j.stop(words.Line(cause.String()), j.Checkpoint && !j.fixed(), now)
}

// stopResumable stops the job gracefully. Its exit status, control.StatusTemporary, tells the caller that the job
// should be resumed.
func (j *Job) stopResumable(cause Cause, now time.Time) {
	j.cause, j.status = &cause, control.StatusTemporary
	j.cause.Step = j.steps
	j.stop(words.Line(cause.String()), true, now)
}

// stop asks all processes to exit, and schedules their kill for the end of the grace period. If orderly is set,
// ranks that are training get a stop message instead of a signal, so that they all stop after the same step. All
// other processes get SIGTERM.
func (j *Job) stop(why string, orderly bool, now time.Time) {
	trained := j.phase == training
	if j.counts() && j.atMaxSteps() { // all ranks are about to exit, and have nothing to save
		j.windDown(control.Command{}, now)
		return
	}
	orderly = orderly && !j.counts()
	j.windDown(control.Command{Stop: true, Checkpoint: j.Checkpoint && orderly, Why: why}, now)
	if j.Checkpoint && orderly && trained {
		j.saves.owed, j.saves.progress = true, now
	}
	for _, c := range j.candidates() {
		if c.alive() && !(orderly && trained && c.registered) {
			j.do(Signal{c.member, syscall.SIGTERM})
		}
	}
}

// windDown moves the job to the stopping phase, starts the grace period and sends command c to the ranks. It
// signals no process.
func (j *Job) windDown(c control.Command, now time.Time) {
	j.phase = stopping
	j.suspect, j.blameAt = nil, time.Time{}
	j.dropStarts()
	if j.hasJoined() {
		j.do(Command{c})
	}
	j.killAt = j.graceFrom(now)
}

// graceFrom returns the time at which to kill processes that are asked to exit now. It is slightly before the end
// of the grace period (by a tenth of the period, at most 500 ms), so that the processes are gone when the period
// ends.
func (j *Job) graceFrom(now time.Time) time.Time {
	return j.beforeDeadline(now.Add(j.Grace - min(j.Grace/10, 500*time.Millisecond)))
}

// beforeDeadline returns t, or the scheduler's deadline if that comes first.
func (j *Job) beforeDeadline(t time.Time) time.Time {
	if !j.deadline.IsZero() && j.deadline.Before(t) {
		return j.deadline
	}
	return t
}

// expire handles the end of the grace period. It kills the remaining processes, unless they may still save a
// checkpoint of unsaved steps.
func (j *Job) expire(now time.Time) {
	if j.phase == finishing {
		j.blameLateExit()
	} else if j.awaitSave(now) {
		return
	}
	j.killAll(now)
}

func (j *Job) killAll(now time.Time) {
	j.killAt, j.giveUpAt = time.Time{}, now.Add(DrainWithin)
	j.signalAll(syscall.SIGKILL)
}

// exitWithin returns how long ranks may take to exit once all have finished.
func (j *Job) exitWithin() time.Duration {
	return min(j.Grace, math.MaxInt64/exitFactor) * exitFactor
}

// lateExitAt returns when to log that the job is waiting for a program that is still running after worker.Run has
// returned. The zero time means never.
func (j *Job) lateExitAt() time.Time {
	if j.phase != finishing || j.finishedAt.IsZero() {
		return time.Time{}
	}
	return j.finishedAt.Add(j.Grace)
}

// lateExit returns the first rank whose process is still running after all ranks have finished training, or nil.
func (j *Job) lateExit() *candidate {
	for _, m := range j.gen.Members {
		if c := j.members[m.ID]; c.alive() {
			return c
		}
	}
	return nil
}

func (j *Job) announceLateExit() {
	j.finishedAt = time.Time{}
	if c := j.lateExit(); c != nil {
		j.about(c).note("training has finished; waiting up to %v for rank %d (pid %d) to exit", j.exitWithin(), c.rank, c.pid)
	}
}

// blameLateExit marks the job as failed if a rank's process is about to be killed because it did not exit in time
// after training finished, that is, after worker.Run returned.
func (j *Job) blameLateExit() {
	c := j.lateExit()
	if c == nil {
		return
	}
	j.phase, j.status = stopping, control.StatusTemporary
	j.cause = &Cause{
		Rank: c.rank, Host: c.host, PID: c.pid, Kind: control.KindTimeout, member: c.member,
		Detail: fmt.Sprintf("had not exited %v after training, and was killed; a longer --grace allows more time", j.exitWithin()),
	}
}

// dropStarts cancels all scheduled starts and restarts of worker processes.
func (j *Job) dropStarts() {
	for i := range j.slots {
		j.slots[i].startAt = time.Time{}
	}
}

func (j *Job) signalAll(s syscall.Signal) {
	for _, c := range j.candidates() {
		if c.alive() {
			j.do(Signal{c.member, s})
		}
	}
}

// signalled handles a stop request. Ranks that have joined stop after the same step, and other processes get
// SIGTERM.
func (j *Job) signalled(e StopAsked, now time.Time) {
	if j.phase == over {
		return
	}
	if e.Within > 0 {
		j.deadline = j.beforeDeadline(now.Add(e.Within))
	}
	if j.phase == stopping {
		j.signalledAgain(e, now)
		return
	}
	if !e.Relayed {
		j.asked = now
	}
	j.stopped = e.Signal
	what := words.Signal(e.Signal)
	if e.By != "" {
		what = e.asked()
	}
	j.cause = &Cause{Rank: -1, Host: j.Host, Kind: control.KindStopped, Detail: "was stopped by " + what}
	j.status = 128 + int(e.Signal)
	how, saving := "ranks get SIGTERM", false
	if j.hasJoined() && j.phase == training {
		how, saving = "ranks stop after the same step", j.Checkpoint
	}
	if saving {
		how = "ranks save a checkpoint after the same step and exit"
	}
	switch {
	case e.Now:
		j.note("%s: ranks are killed immediately", what)
	case e.By == control.ByTimeLimit:
		j.note("%s", how)
	case e.By != "":
		j.note("%s: %s; --now kills them immediately", what, how)
	case saving || e.Signal == syscall.SIGHUP:
		j.note("%s: %s; gorun stop --now kills them immediately", what, how)
	default:
		j.note("%s: %s; a second signal kills them immediately", what, how)
	}
	j.stop(what, true, now)
	if e.Now {
		j.abandon("gorun stop --now has killed the ranks", now)
	}
}

// signalledAgain handles a request to stop a job that is already ending. Normally, a second signal to gorun kills
// the ranks. While they are saving a checkpoint it doesn't, because schedulers and shells repeat their signals.
// Only gorun stop --now kills them then, or another Ctrl-C after a warning that the checkpoint would be lost.
func (j *Job) signalledAgain(e StopAsked, now time.Time) {
	if !j.killAt.IsZero() {
		j.killAt = j.beforeDeadline(j.killAt)
	}
	first, echo := j.stopped != 0 && j.asked.IsZero(), now.Sub(j.asked) < echoWithin
	switch saving := j.saving(); {
	case e.Now:
		j.abandon("gorun stop --now has killed the ranks", now)
	case e.Relayed || e.By != "" || e.Signal == syscall.SIGHUP || echo:
	case first:
		j.asked = now
	case !saving:
		j.abandon("a second signal has killed the ranks", now)
	case e.Signal != syscall.SIGINT:
	case j.warned:
		j.abandon("Ctrl-C has killed the ranks", now)
	default:
		j.warned = true
		j.at("").warn("ranks are still saving a checkpoint: one more Ctrl-C kills them, and loses the steps since the last one")
	}
}

// abandon kills the ranks immediately, whether or not they have saved their final checkpoint. why is recorded as
// the reason if that checkpoint is lost.
func (j *Job) abandon(why string, now time.Time) {
	if j.saving() {
		j.saves.owed, j.saves.failure = false, why
	}
	if j.giveUpAt.IsZero() {
		j.killAll(now)
	}
}

// lateCause returns the failure cause for ranks that did not call worker.Run within the start timeout, bound. np is
// the job's number of ranks.
func lateCause(late []*candidate, np int, bound time.Duration) Cause {
	names := make([]string, len(late))
	for i, c := range late {
		names[i] = fmt.Sprint(c.rank)
	}
	cause := Cause{Rank: late[0].rank, Host: late[0].host, PID: late[0].pid, Kind: control.KindTimeout, member: late[0].member}
	cause.Detail = fmt.Sprintf("had not called worker.Run %v after it was started; --start-timeout allows more time", bound)
	if late[0].pid == 0 {
		cause.Detail = fmt.Sprintf("was not started within %v, while its program and files were being copied; --start-timeout allows more time", bound)
	}
	if len(late) > 1 {
		cause.Detail += fmt.Sprintf(" (this affects %d of %d ranks: %s)", len(late), np, strings.Join(names, ", "))
	}
	return cause
}

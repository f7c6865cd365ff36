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

// A job ends early in one way, whatever the reason. Ranks are asked to stop, and those that hold
// unsaved steps are neither signalled nor killed until they have saved them: see saves.go.

const (
	// echoWithin is how soon after a signal another one is taken for the same request. A closed
	// terminal and timeout(1) both send two.
	echoWithin = 500 * time.Millisecond
	// exitFactor times the grace period is how long a program may work after worker.Run: an hour
	// by default.
	exitFactor = 720
)

// blame makes a candidate's end, or its own word, the cause of the job's end.
func (j *Job) blame(c *candidate, now time.Time) {
	cause, status := causeOf(c, j.steps)
	j.fail(cause, status, now)
}

// fail ends the job. The first cause counts: what fails later is a consequence of it.
func (j *Job) fail(cause Cause, status int, now time.Time) {
	if j.cause != nil || j.phase == over {
		return
	}
	j.cause, j.status = &cause, status
	j.stop(words.Line(cause.String()), j.Checkpoint && !j.fixed(), now)
}

// fare ends the job with the status that asks for it to be resumed.
func (j *Job) fare(cause Cause, now time.Time) {
	j.cause, j.status = &cause, control.StatusTemporary
	j.cause.Step = j.steps
	j.stop(words.Line(cause.String()), true, now)
}

// stop begins the end of all processes, which are killed when their time is over. With orderly,
// ranks that are training get only a command, so that they end after the same step. All other
// processes get SIGTERM.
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

// windDown starts the grace period and sends the ranks c, without signalling any process.
func (j *Job) windDown(c control.Command, now time.Time) {
	j.phase = stopping
	j.suspect, j.blameAt = nil, time.Time{}
	j.dropStarts()
	if j.hasJoined() {
		j.do(Command{c})
	}
	j.killAt = j.graceFrom(now)
}

// graceFrom returns when processes are killed that are asked to end now. A tenth of the grace
// period is left for the killing, so that all are gone within it.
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

// expire kills what remains, unless that would lose work that may still be saved.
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

// lateExitAt returns when to say that the job waits for work after worker.Run, or zero for never.
func (j *Job) lateExitAt() time.Time {
	if j.phase != finishing || j.finishedAt.IsZero() {
		return time.Time{}
	}
	return j.finishedAt.Add(j.Grace)
}

// lateExit returns the first rank that still runs although all have finished, or nil.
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

// blameLateExit fails a job whose program is about to be killed in its work after worker.Run.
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

// dropStarts forgets candidates that were to be started.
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

// signalled stops the job on request: ranks that have joined end after the same step, and the
// others get SIGTERM.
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
		how, saving = "ranks end after the same step", j.Checkpoint
	}
	if saving {
		how = "ranks save a checkpoint after the same step and end"
	}
	switch {
	case e.Now:
		j.note("%s: ranks are killed at once", what)
	case e.By != "":
		j.note("%s: %s; --now kills them at once", what, how)
	case saving || e.Signal == syscall.SIGHUP:
		j.note("%s: %s; gorun stop --now kills them at once", what, how)
	default:
		j.note("%s: %s; a second one kills them at once", what, how)
	}
	j.stop(what, true, now)
	if e.Now {
		j.abandon("gorun stop --now has killed the ranks", now)
	}
}

// signalledAgain handles a request to stop a job that is already ending. A second signal to gorun
// kills the ranks. While they owe a checkpoint only a person can ask for that, by gorun stop --now
// or by a Ctrl-C after a warning: schedulers and shells repeat their signals.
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

// abandon kills the ranks at once, whether or not they have saved.
func (j *Job) abandon(why string, now time.Time) {
	if j.saving() {
		j.saves.owed, j.saves.failure = false, why
	}
	if j.giveUpAt.IsZero() {
		j.killAll(now)
	}
}

// lateCause names the ranks that have not registered in time.
func lateCause(late []*candidate, np int, bound time.Duration) Cause {
	names := make([]string, len(late))
	for i, c := range late {
		names[i] = fmt.Sprint(c.rank)
	}
	cause := Cause{Rank: late[0].rank, Host: late[0].host, PID: late[0].pid, Kind: control.KindTimeout, member: late[0].member}
	cause.Detail = fmt.Sprintf("had not called worker.Run %v after it was started; --start-timeout allows more time", bound)
	if late[0].pid == 0 {
		cause.Detail = fmt.Sprintf("was not started within %v, while its program and files were on their way; --start-timeout allows more time", bound)
	}
	if len(late) > 1 {
		cause.Detail += fmt.Sprintf(" (so had %d of %d ranks: %s)", len(late), np, strings.Join(names, ", "))
	}
	return cause
}

package job

import (
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

// Handle applies an event and returns the actions to perform.
func (j *Job) Handle(e Event, now time.Time) []Act {
	if r, ok := e.(Reported); ok && !j.outage.ends(r.Report) && !j.inherits(r.Report) {
		j.report(r.Report) // fast path: reports are frequent and rarely trigger anything
		return j.take()
	}
	j.handled = now
	switch e := e.(type) {
	case Started:
		if c := j.members[e.Member]; c != nil {
			c.confirmStart(e.PID, now)
		}
		if j.cause != nil && j.cause.member == e.Member { // its exit was reported before its start
			j.cause.PID = e.PID
		}
	case fetching:
		j.awaitFiles(e)
	case Launched:
		j.launched(e)
	case NotStarted:
		c := j.members[e.Member]
		if c == nil || c.exited {
			break
		}
		c.exited, c.drained = true, true
		if j.useless(c) {
			break
		}
		if j.dispensable(c) {
			j.giveUp(c, "could not be started: "+e.Err.Error())
			break
		}
		j.fail(Cause{Rank: c.rank, Host: c.host, Kind: control.KindLaunch, Detail: "could not be started: " + e.Err.Error()}, control.StatusUsage, now)
	case Registered:
		j.register(e.Member, now)
	case Reported:
		j.report(e.Report)
		j.trains(e.Report, now)
	case Failed:
		j.failed(e.Failure, now)
	case Finished:
		j.finish(e.Finish, now)
	case Stranded:
		j.stranded(e, now)
	case Saved:
		j.recordSave(e.Saved, now)
	case Said:
		if c := j.members[e.Member]; c != nil {
			j.said(c, e.Line)
		}
	case Exited:
		if c := j.members[e.Member]; c != nil { // unknown if its host was lost and has returned
			j.exited(c, e.End, now)
		}
	case Drained:
		if c := j.members[e.Member]; c != nil {
			j.drained(c, e.Tail)
		}
	case Frozen:
		j.freeze(e, now)
	case Stalled:
		j.stall(e, now)
	case Holds:
		if c := j.members[e.Member]; c != nil {
			c.shards = e.Shards
		}
	case Awaited:
		j.awaitRank(e)
	case HostPaused:
		j.recordSilence(e, now)
	case Slowed:
		j.slow(e, now)
	case HostLost:
		j.hostLost(e.Host, e.Why, now)
	case StopAsked:
		j.signalled(e, now)
	case HostUp:
		j.hostUp(e, now)
	case DrainAsked:
		j.drain(e, now)
	case ResizeAsked:
		j.resize(e, now)
	case Broken:
		j.fail(Cause{Rank: -1, Host: j.Host, Kind: control.KindLaunch, Detail: e.Err.Error()}, control.StatusTemporary, now)
	case Tick:
	}
	j.review(now)
	return j.take()
}

// settle acts once all worker processes have exited, or the wait for them has timed out. It then ends the job or,
// if all ranks are being restarted together, starts them again.
func (j *Job) settle(now time.Time) {
	gone := true
	for _, c := range j.candidates() {
		gone = gone && c.exited && c.drained
	}
	gaveUp := !j.giveUpAt.IsZero() && !now.Before(j.giveUpAt)
	if !gone && !gaveUp {
		return
	}
	j.nameFirstCause()
	switch j.phase {
	case restarting:
		j.phase = training
		j.killAt, j.giveUpAt = time.Time{}, time.Time{}
		j.attempt++
		j.stopCounting()
		j.startAll(now)
	case finishing:
		if j.suspect != nil {
			j.cause, j.status = j.suspect, j.suspectStatus
		}
		j.phase = over
	case stopping:
		j.phase = over
	case training:
		if !j.hasJoined() && j.mayBeGang() { // all have exited with status 0
			j.phase = over
		}
	}
	if j.phase == over {
		j.killAt, j.giveUpAt = time.Time{}, time.Time{}
	}
}

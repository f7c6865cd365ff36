package job

import (
	"fmt"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

// DrainWithin limits the wait for killed processes to exit and for their output to end. A process may survive
// SIGKILL, or one outside its process group may hold its output pipes open.
const DrainWithin = 2 * time.Second

// nextTimer returns when the job's next timer expires, or the zero time if it has none.
func (j *Job) nextTimer() time.Time {
	first := time.Time{}
	earlier := func(t time.Time) {
		if t.After(j.handled) && (first.IsZero() || t.Before(first)) { // earlier deadlines have been handled as far as possible
			first = t
		}
	}
	earlier(j.killAt)
	earlier(j.giveUpAt)
	earlier(j.blameAt)
	earlier(j.follower.until)
	earlier(j.lateExitAt())
	for site := range j.hostRecords {
		if s := j.silenceOf(site); s != nil {
			earlier(s.deadline)
		}
	}
	if j.phase == training {
		earlier(j.starveAt())
		earlier(j.fenced)
		for _, s := range j.hostRecords {
			earlier(s.roomBy)
			if !s.idle.IsZero() {
				earlier(s.idle.Add(idleFor))
			}
		}
	}
	for i := range j.slots {
		earlier(j.slots[i].startAt)
		if c := j.slots[i].current; c != nil {
			earlier(j.mustRegister(c))
			earlier(j.settledAt(c))
			earlier(c.killAt)
			earlier(j.frozenAt(c))
		}
	}
	return first
}

// clock handles the job's timers that have expired by now, such as scheduled restarts, start timeouts and the grace
// period.
func (j *Job) clock(now time.Time) {
	due := func(t time.Time) bool { return !t.IsZero() && !now.Before(t) }
	if due(j.blameAt) {
		j.fail(*j.suspect, j.suspectStatus, now)
	}
	if j.phase == training && due(j.starveAt()) {
		j.starves(now)
	}
	for site := range j.Sites {
		if s := j.hostRecords[site]; s != nil && due(s.roomBy) {
			j.onNoRoom(site, now)
		}
	}
	for i := range j.slots {
		switch s := &j.slots[i]; {
		case !due(s.startAt) || j.phase != training:
		case j.defersStarts():
		case j.Joins && !j.elsewhere(-1):
			s.retired, s.startAt = true, time.Time{} // until a host joins
		default:
			j.start(i, now)
		}
	}
	j.judgeFrozen(due, now)
	j.awaitFirstCause(due, now)
	j.killDue(due)
	var late []*candidate
	for _, c := range j.candidates() {
		switch {
		case !due(j.mustRegister(c)):
		case j.dispensable(c):
			j.giveUp(c, fmt.Sprintf("had not called worker.Run %v after it was started", j.StartTimeout))
		default:
			late = append(late, c)
		}
	}
	if len(late) > 0 {
		j.fail(lateCause(late, j.NP, j.StartTimeout), control.StatusTemporary, now)
	}
	if due(j.lateExitAt()) {
		j.announceLateExit()
	}
	if due(j.killAt) {
		j.expire(now)
	}
}

package job

import "time"

// After it has recorded an event, the job reviews its whole state: it runs its timers, and decides whether to start
// processes, form a generation or end. A review takes time in proportion to the number of ranks. So does the number
// of events when all ranks start, finish or lose their connections. A large job therefore spaces its reviews apart,
// and one review covers all events since the last. An event after a quiet period, such as a rank's death, is still
// reviewed at once.

const (
	// reviewAlways is the largest number of processes for which every event is followed by a review.
	reviewAlways = 128
	// reviewPerProcess, multiplied by the number of processes, is the interval between a larger job's reviews. It is
	// about ten times as long as a review takes.
	reviewPerProcess = 20 * time.Microsecond
)

// reviews holds the timing of a job's reviews.
type reviews struct {
	last     time.Time
	due      time.Time     // when the postponed review takes place; zero if none is postponed
	deadline time.Time     // the job's next timer, as of the last review
	least    time.Duration // minimum interval at any size; tests set it
}

// reviewEvery returns the minimum interval between two reviews.
func (j *Job) reviewEvery() time.Duration {
	if len(j.slots) <= reviewAlways {
		return j.reviews.least
	}
	return time.Duration(len(j.slots)) * reviewPerProcess
}

// review makes the decisions that follow from the events so far, or postpones them if the last review was too recent.
func (j *Job) review(now time.Time) {
	if every := j.reviewEvery(); every > 0 && now.Before(j.reviews.last.Add(every)) {
		j.reviews.due = j.reviews.last.Add(every)
		return
	}
	j.reviews.last, j.reviews.due = now, time.Time{}
	j.endTraining(now)
	j.nextPhase(now)
	j.giveUpSilentHosts(now)
	j.adapt(now)
	j.clock(now)
	if !j.emergency(now) && j.regroup(now) {
		j.adapt(now) // the new generation may need further changes
	}
	j.emptied(now)
	j.giveBack(now)
	j.settle(now)
	j.reviews.deadline = j.nextTimer()
}

// Deadline returns when Handle must be called again, with a Tick if no other event occurs. The zero time means
// never.
func (j *Job) Deadline() time.Time {
	if !j.reviews.due.IsZero() {
		return j.reviews.due
	}
	return j.reviews.deadline
}

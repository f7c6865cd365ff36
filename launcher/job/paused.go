package job

import (
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

// A host is paused when its kernel accepts connections but its agent doesn't answer, as when it swaps
// or its container is frozen. It is given up after Rules.HostStall, or much later if it holds the only copy.

// pauseNoticed is the approximate delay between the start of a host's pause and its detection by gossip.
const pauseNoticed = 2 * time.Second

// Unanswered is the reason recorded for a host that was lost without announcing its departure.
const Unanswered = "it doesn't answer any more"

// hostPause records since when a host has been paused and how long the job waits for it. A host is paused when its
// kernel responds but its agent doesn't.
type hostPause struct {
	since     time.Time
	briefly   time.Time // wait at least until then, even if other hosts have its state
	steps     int       // step count when the pause began
	announced bool
}

// hostPaused records that a host has paused or resumed.
func (j *Job) hostPaused(e HostPaused, now time.Time) {
	if !j.Uses(e.Host) {
		return
	}
	site := j.siteOf(e.Host)
	s := j.hostAt(site)
	switch {
	case !e.Over && s.pause == nil:
		since := now.Add(-pauseNoticed)
		s.pause = &hostPause{since: since, briefly: since.Add(j.HostStall), steps: j.steps}
	case e.Over && s.pause != nil:
		if s.pause.announced {
			j.at(j.Sites[site]).note("host %s is responding again after %v", j.Sites[site], round(now.Sub(s.pause.since)))
		}
		s.pause = nil
		for _, other := range j.hostRecords { // hosts that paused together don't wake at the same instant
			if other.pause != nil {
				other.pause.briefly = now.Add(max(j.HostStall, pauseNoticed))
			}
		}
	}
}

// PausedAgents returns the agents whose hosts the job considers paused.
func (j *Job) PausedAgents() (agents []string) {
	for site, host := range j.Sites {
		if j.pauseOf(site) != nil {
			agents = append(agents, j.agentOf(host))
		}
	}
	return agents
}

// pauseOf returns the pause state of the host at index site, or nil if the host is running or lost. A host is
// paused when its kernel responds but its agent doesn't.
func (j *Job) pauseOf(site int) *hostPause {
	if _, gone := j.lost[site]; gone || j.hostRecords[site] == nil {
		return nil
	}
	return j.hostRecords[site].pause
}

// onPausedHost reports whether c's host is paused.
func (j *Job) onPausedHost(c *candidate) bool { return j.pauseOf(j.slots[c.slot].site) != nil }

// pauseDeadlines passes the deadlines of all paused hosts to the callback. At each deadline, the job may have to
// treat the host as lost.
func (j *Job) pauseDeadlines(at func(time.Time)) {
	for site := range j.Sites {
		if p := j.pauseOf(site); p != nil && j.Stall > 0 {
			at(p.briefly)
			at(p.since.Add(control.StallOnlyCopy * j.Stall))
		}
	}
}

// giveUpPaused treats paused hosts as lost once their timeouts have expired. When it checks whether training state
// would be lost, it considers all paused hosts together, because none of them is sure to return.
func (j *Job) giveUpPaused(now time.Time) {
	for site, host := range j.Sites {
		p := j.pauseOf(site)
		if p == nil || j.Stall == 0 || now.Before(p.briefly) {
			continue
		}
		if j.steps > p.steps { // only its agent is paused, or it has begun to wake
			p.since, p.steps = now, j.steps
		}
		switch within := control.StallOnlyCopy * j.Stall; {
		case !j.onlyCopy(j.onPausedHost) || now.Sub(p.since) >= within:
			j.hostLost(j.agentOf(host), Unanswered, now)
		case !p.announced:
			p.announced = true
			j.at(host).warn("host %s doesn't answer, but its kernel does (is it paused?)%s%v (see --stall)", host, awaitedNote, within)
		}
	}
}

package job

import "time"

// The approximate delays between the start of a host's pause or outage and its detection.
const (
	pauseNoticed  = 2 * time.Second
	outageNoticed = 500 * time.Millisecond
)

// Unanswered is the reason recorded for a host that was lost without announcing its departure.
const Unanswered = "it doesn't answer any more"

// hostSilence records since when a host has been paused or unreachable.
type hostSilence struct {
	kind      silenceKind
	since     time.Time
	earliest  time.Time // the host is kept at least until then
	deadline  time.Time // when to give it up, as of the last review; zero for never
	steps     int       // step count at since
	announced bool
}

// recordSilence records that a host has fallen silent, or answers again.
func (j *Job) recordSilence(e HostPaused, now time.Time) {
	if !j.Uses(e.Host) {
		return
	}
	site := j.siteOf(e.Host)
	s := j.hostAt(site)
	kind, since := pausedHost, now.Add(-pauseNoticed)
	if e.Unreachable {
		kind, since = unreachableHost, now.Add(-outageNoticed)
	}
	switch {
	case e.Over && s.silence != nil:
		j.endSilence(site, now)
	case e.Over:
	case s.silence == nil:
		s.silence = &hostSilence{kind: kind, since: since, steps: j.steps}
	case s.silence.kind != kind:
		s.silence.kind = kind
		if kind == unreachableHost && now.Sub(s.silence.since) > j.HostTimeout/2 { // an outage during a long pause
			s.silence.since = since
		}
	}
}

func (j *Job) endSilence(site int, now time.Time) {
	s := j.hostAt(site)
	if s.silence.announced {
		j.at(j.Sites[site]).note("host %s is responding again after %v", j.Sites[site], round(now.Sub(s.silence.since)))
	}
	s.silence, j.returned, j.returnedIn = nil, now, j.gen.ID
	for _, other := range j.hostRecords { // hosts that fell silent together don't return at the same instant
		if other.silence != nil {
			other.silence.earliest = now.Add(pauseNoticed)
			if other.silence.kind == pausedHost {
				other.silence.earliest = now.Add(max(j.HostStall, pauseNoticed))
			}
		}
	}
}

// PausedAgents returns the agents whose hosts the job considers paused.
func (j *Job) PausedAgents() []string { return j.silentAgents(pausedHost) }

// UnreachableAgents returns the agents whose hosts are unreachable, but have not been given up.
func (j *Job) UnreachableAgents() []string { return j.silentAgents(unreachableHost) }

func (j *Job) silentAgents(kind silenceKind) (agents []string) {
	for site, host := range j.Sites {
		if s := j.silenceOf(site); s != nil && s.kind == kind {
			agents = append(agents, j.agentOf(host))
		}
	}
	return agents
}

// silenceOf returns the silence of the host at index site, or nil if the host answers or is lost.
func (j *Job) silenceOf(site int) *hostSilence {
	if _, gone := j.lost[site]; gone || j.hostRecords[site] == nil {
		return nil
	}
	return j.hostRecords[site].silence
}

func (j *Job) isSilent(site int) bool { return j.silenceOf(site) != nil }

func (j *Job) onSilentHost(c *candidate) bool { return j.isSilent(j.slots[c.slot].site) }

// silenceExplains reports whether a silent host accounts for the connections that a generation has lost.
func (j *Job) silenceExplains(generation uint64) bool {
	for site := range j.hostRecords {
		if j.isSilent(site) {
			return true
		}
	}
	return generation <= j.returnedIn
}

// giveUpSilentHosts treats silent hosts as lost once their limits have passed, and announces the wait for the others.
// It prices the loss of all silent hosts together, because none of them is sure to return.
func (j *Job) giveUpSilentHosts(now time.Time) {
	var cost *lossCost
	for site, host := range j.Sites {
		s := j.silenceOf(site)
		if s == nil {
			continue
		}
		if cost == nil {
			cost = new(j.costOfHosts(j.isSilent))
		}
		if j.steps > s.steps && s.kind == pausedHost && *cost != reversible { // only its agent is paused, or it has begun to wake
			s.since, s.steps = now, j.steps
		}
		limit, limited := j.silenceLimit(s.kind, *cost)
		switch s.deadline = later(s.since.Add(limit), s.earliest); {
		case !limited:
			s.deadline = time.Time{}
		case !now.Before(s.deadline):
			j.hostLost(j.agentOf(host), Unanswered, now)
		case !s.announced && limit > 0:
			s.announced = true
			j.announceSilence(host, s.kind, *cost, limit)
		}
	}
}

func (j *Job) announceSilence(host string, kind silenceKind, cost lossCost, limit time.Duration) {
	what := "is unreachable"
	if kind == pausedHost {
		what = "doesn't answer, but its kernel does (is it paused?)"
	}
	j.at(host).warn("host %s %s%s", host, what, j.waitNote(cost, limit))
}

func later(a, b time.Time) time.Time {
	if a.Before(b) {
		return b
	}
	return a
}

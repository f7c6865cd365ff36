package job

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/net/retry"
	"github.com/gorun-ml/gorun/launcher/words"
)

// An elastic job has as many ranks as its hosts have slots, between MinNP and MaxNP. It shrinks when a host is
// lost, and grows at a step boundary when a host joins. With fewer than MinNP slots it waits for hosts, and
// eventually ends in a resumable state.

const (
	// coolFirst is the initial cooldown before a lost host is used again. It doubles with each loss, so that a
	// flapping host doesn't keep the others from training.
	coolFirst = time.Second
	coolMost  = 5 * time.Minute
	// steadyFor is how long a host must stay up for its loss count to reset.
	steadyFor = 10 * time.Minute
	// unbounded is the capacity of a host without a slot limit.
	unbounded = 1 << 20
)

// hostRecord is the job's state for one host.
type hostRecord struct {
	agent         string       // name of its current agent; "" if that is the host's name
	lost          time.Time    // when it was last lost
	up            time.Time    // when it joined; zero if it was there from the start
	losses        int          // number of recent losses
	draining      bool         // its ranks must leave
	closed        bool         // the host is drained for the whole cluster, and offers slots again when that drain ends
	leaves        bool         // it is shutting down; its agent exits once it has no ranks
	emptied       bool         // the end of the drain has been logged
	roomBy        time.Time    // deadline for finding room elsewhere, or the drain is canceled or the job ends; zero if there is room
	overcommitted bool         // there was no room, and its ranks move anyway
	idle          time.Time    // since when the job has held surplus slots on it; zero if it holds none
	holders       []Share      // additional agents that hold its slots for the job
	silence       *hostSilence // nil while it answers
	shrunk        bool         // its agents were started with more slots than they hold
}

// cool returns the end of a lost host's cooldown, after which the job may use the host again.
func (s *hostRecord) cool() time.Time {
	return s.lost.Add(retry.Backoff{First: coolFirst, Max: coolMost}.Delay(s.losses))
}

// elastic reports whether the number of ranks adapts to the available slots.
func (j *Job) elastic() bool { return j.MinNP > 0 }

// hostAt returns the record of the host with the given index, creating it if needed.
func (j *Job) hostAt(site int) *hostRecord {
	s := j.hostRecords[site]
	if s == nil {
		s = &hostRecord{}
		j.hostRecords[site] = s
	}
	return s
}

// siteOf returns the index of an agent's host. It returns -1 if the agent is unknown or has been replaced.
func (j *Job) siteOf(agent string) int {
	for site, host := range j.Sites {
		if s := j.hostRecords[site]; s != nil && s.agent != "" {
			host = s.agent
		}
		if host == agent {
			return site
		}
	}
	return -1
}

// usable reports whether ranks may be started on a host.
func (j *Job) usable(site int) bool {
	_, gone := j.lost[site]
	s := j.hostRecords[site]
	return !gone && (s == nil || !s.draining)
}

// room returns the total number of slots on the hosts where ranks may be started. If there is no limit, it returns
// a very large number (unbounded).
func (j *Job) room() int { return j.roomExcept(func(int) bool { return false }) }

// roomExcept is like room, without the hosts whose index satisfies skip.
func (j *Job) roomExcept(skip func(site int) bool) int {
	total := 0
	for site, n := range j.Capacity {
		switch {
		case !j.usable(site) || skip(site):
		case n == 0 || j.Oversubscribe && !j.elastic():
			return unbounded
		default:
			total += n
		}
	}
	return total
}

// leaving reports whether a rank must leave, because its host is draining or it was evicted.
func (j *Job) leaving(c *candidate) bool {
	s := j.hostRecords[j.slots[c.slot].site]
	return !c.exited && (c.evicted || s != nil && s.draining)
}

// staying returns the number of current ranks that are not being drained or evicted. It includes dead ranks that
// will be restarted.
func (j *Job) staying() (n int) {
	for _, m := range j.gen.Members {
		if c := j.members[m.ID]; !j.leaving(c) && !(c.exited && j.slots[c.slot].retired) {
			n++
		}
	}
	return n
}

// adapt adjusts an elastic job's number of ranks to the available slots. In any job, it starts the worker processes
// that are missing.
func (j *Job) adapt(now time.Time) {
	if j.phase != training || j.gen.ID == 0 || j.suspect != nil {
		return
	}
	if j.elastic() {
		room := j.room()
		fit := min(j.top, max(room-j.Spares, min(room, j.MinNP)))
		switch {
		case fit < j.MinNP && j.expects():
			fit = j.NP
		case fit >= j.MinNP && !j.short.IsZero():
			j.short = time.Time{}
			j.note("there are slots for %s: continuing", words.Plural(fit, "rank"))
		case fit < j.MinNP && j.short.IsZero():
			j.short = now
			j.at("").warn("the remaining hosts have %s and --min-np is %d: waiting up to %v for hosts", words.Plural(room, "slot"), j.MinNP, j.ElasticTimeout)
		}
		j.NP = max(fit, j.MinNP)
	}
	switch {
	case j.elastic():
		j.fill(now)
	case !now.Before(j.fenced):
		j.useRoom(now)
	}
}

// useRoom uses the free slots of a fixed-size job to start missing ranks and to relieve oversubscribed hosts.
func (j *Job) useRoom(now time.Time) {
	if j.Joins && !j.drains() {
		j.relieve()
	}
	j.trim()
	j.add(min(j.awaited(), j.vacant()), now)
}

// fill starts an elastic job's missing worker processes while there are free slots, and cancels scheduled restarts
// for which there is no slot.
func (j *Job) fill(now time.Time) {
	allowed, active := min(j.NP+j.Spares, j.room()), 0
	for i := range j.slots {
		s := &j.slots[i]
		c := s.current
		if s.retired || c == nil || c.evicted && !c.exited || !j.usable(s.site) && !(c.exited && !s.startAt.IsZero()) {
			continue
		}
		if c.exited && s.startAt.IsZero() && c.finished != j.gen.ID {
			continue // it won't be replaced
		}
		active++
	}
	for i := len(j.slots) - 1; i >= 0 && active > allowed; i-- {
		if s := &j.slots[i]; !s.retired && s.current.exited && !s.startAt.IsZero() {
			s.retired, s.startAt = true, time.Time{}
			active--
		}
	}
	if active > allowed {
		j.trim()
	}
	j.add(allowed-active, now)
}

// starveAt returns when a job that has too few slots stops waiting for hosts and fails. It returns the zero time if
// the job has enough slots.
func (j *Job) starveAt() time.Time {
	if j.short.IsZero() {
		return j.short
	}
	return j.short.Add(j.ElasticTimeout)
}

// starves ends a job that has timed out waiting for hosts. Live ranks save a checkpoint and exit.
func (j *Job) starves(now time.Time) {
	cause := Cause{
		Rank: -1, Host: j.Host, Step: j.steps, Kind: control.KindHost,
		Detail: fmt.Sprintf("found slots for %d of the %s that --min-np requires, and waited %v for hosts",
			j.room(), words.Plural(j.MinNP, "rank"), j.ElasticTimeout),
	}
	if !j.elastic() {
		cause.Detail = fmt.Sprintf("had no host left, and waited %v for one", j.ElasticTimeout)
	}
	if n := len(j.holders()); n > 0 && j.Checkpoint {
		j.at("").warn("no hosts joined within %v: the remaining %s will save a checkpoint and exit", j.ElasticTimeout, words.Plural(n, "rank"))
	}
	j.fail(cause, control.StatusTemporary, now)
}

// hostUp handles a host whose agent is ready. The host is either new or returning after a loss.
func (j *Job) hostUp(e HostUp, now time.Time) {
	site := slices.Index(j.Sites, e.host)
	_, gone := j.lost[site]
	present := site >= 0 && !gone
	shut, closed := j.shut[e.host]
	if j.phase != training || closed && now.Sub(shut) < shutFor || !j.elastic() && !j.Joins ||
		present && (!j.Joins || !j.usable(site)) || (present || !j.elastic()) && j.missing() == 0 {
		j.do(DismissAgent{e.agent})
		return
	}
	if present {
		j.hostAt(site).holders = append(j.hostAt(site).holders, Share{e.host, e.agent, e.slots})
		j.Capacity[site] += e.slots
		j.do(UseAgent{e.agent, e.agent, e.hello})
		j.at(e.host).note("host %s has %s more for the job", e.host, words.Plural(e.slots, "slot"))
		j.await(now)
		return
	}
	how := "has joined"
	if site < 0 {
		site = len(j.Sites)
		j.Sites, j.Capacity = append(j.Sites, e.host), append(j.Capacity, 0)
	} else {
		how = "is back"
		delete(j.lost, site)
	}
	s := j.hostAt(site)
	if !j.elastic() {
		j.short = time.Time{}
	}
	j.Capacity[site], s.agent, s.up, s.silence = e.slots, e.agent, now, nil
	s.draining, s.leaves, s.emptied, s.overcommitted = false, false, false, false // a host that was still draining would not have been recruited
	j.do(UseAgent{e.host, e.agent, e.hello})
	j.at(e.host).note("host %s %s with %s", e.host, how, words.Plural(e.slots, "slot"))
	j.await(now)
}

// relieve moves ranks from oversubscribed hosts to free slots elsewhere. A host becomes oversubscribed when it
// takes over the ranks of a lost host because no other host has room for them.
func (j *Job) relieve() {
	if j.Oversubscribe || j.grows() || j.keeps {
		return
	}
	load, vacant := j.load(), j.vacant()
	for _, m := range slices.Backward(j.gen.Members) {
		c := j.members[m.ID]
		site := j.slots[c.slot].site
		if vacant > 0 && !c.exited && c.failure == nil && j.Capacity[site] > 0 && load[site] > j.Capacity[site] {
			c.evicted = true
			load[site]--
			vacant--
			j.about(c).note("rank %d (pid %d on %s) moves: that host has slots for %d", c.rank, c.pid, c.host, j.Capacity[site])
		}
	}
}

// load returns the number of running or scheduled worker processes on each host, by host index. Evicted processes
// are not counted.
func (j *Job) load() []int {
	load := make([]int, len(j.Sites))
	for i := range j.slots {
		if s := &j.slots[i]; !s.retired && !(s.current != nil && s.current.evicted && !s.current.exited) {
			load[s.site]++
		}
	}
	return load
}

// countLoss records the loss of a host, which determines its cooldown.
func (j *Job) countLoss(site int, now time.Time) {
	s := j.hostAt(site)
	from := s.up
	if from.IsZero() {
		from = j.Started
	}
	if now.Sub(from) >= steadyFor {
		s.losses = 0
	}
	s.losses++
	s.lost = now
}

// Recruiting describes the additional slots that a job is looking for.
type Recruiting struct {
	Slots  int
	Grows  bool            // the slots would only enlarge the job, which runs fine without them
	Except map[string]bool // hosts to skip, because they are in use, draining or cooling down
	Shrunk []Share         // slots that the job still holds on hosts that should free the rest
}

// Recruits returns how many more slots the job wants from new hosts or from its cluster, and which hosts it must
// not use. The field Slots is 0 if the job is at its maximum size.
func (j *Job) Recruits(now time.Time) (r Recruiting) {
	if j.phase != training || !j.elastic() && !j.Joins || j.gen.ID == 0 {
		return r
	}
	r.Slots, r.Shrunk = j.missing(), j.shrunk()
	r.Grows = j.elastic() && j.short.IsZero() || !j.elastic() && j.room() >= j.NP // a fixed-size job only lacks spares then
	r.Except = map[string]bool{}
	for site, host := range j.Sites {
		s := j.hostAt(site)
		if _, gone := j.lost[site]; !gone && !j.Joins || s.draining && !(gone && s.closed) || gone && now.Before(s.cool()) {
			r.Except[host] = true
		}
	}
	return r
}

// occupied reports whether the host at index site has a worker process that is running or whose output is still
// being read.
func (j *Job) occupied(site int) bool {
	return slices.ContainsFunc(j.candidates(), func(c *candidate) bool { return j.slots[c.slot].site == site && !(c.exited && c.drained) })
}

// missing returns the number of additional slots that the job needs to reach its target size, including spares.
func (j *Job) missing() int { return j.Lacks(max(j.top, j.NP)) }

// endAgents stops all agents on a host.
func (j *Job) endAgents(site int) {
	j.do(EndAgent{j.Sites[site]})
	if s := j.hostRecords[site]; s != nil {
		for _, h := range s.holders {
			j.do(DismissAgent{h.Agent})
		}
		s.holders, s.shrunk = nil, false
	}
}

// shortText lists the usable hosts as host:slots.
func (j *Job) shortText() string {
	var names []string
	for site, host := range j.Sites {
		if j.usable(site) {
			names = append(names, fmt.Sprintf("%s:%d", host, j.Capacity[site]))
		}
	}
	if len(names) == 0 {
		return "no host"
	}
	return strings.Join(names, " ")
}

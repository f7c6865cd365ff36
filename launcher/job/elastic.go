package job

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/words"
)

// An elastic job has as many ranks as its hosts have slots for, from MinNP up to MaxNP. It
// loses a host: it goes on with fewer. A host joins: it grows, after a step that all ranks
// complete. With less than MinNP it waits for hosts, and at last ends as it can be resumed.

const (
	// coolFirst is how long a host that was lost is left alone. It doubles with each loss, so
	// that one that comes and goes doesn't keep the others from training.
	coolFirst = time.Second
	coolMost  = 5 * time.Minute
	// steadyFor is how long a host must have been there for its losses to be forgotten.
	steadyFor = 10 * time.Minute
	// unbounded is the room of a host that takes as many as it is given.
	unbounded = 1 << 20
)

// hostRecord is what the job remembers of a host.
type hostRecord struct {
	agent    string     // the name of the agent that counts; "" for the host's own
	lost     time.Time  // when it was, last
	up       time.Time  // since when it is there; zero for since the start
	losses   int        // that are not forgotten
	draining bool       // it is to have no ranks
	closed   bool       // that is the host's own word too, which offers slots when it is over
	leaves   bool       // it is about to go, and its agent ends once it has none
	told     bool       // that it has none
	roomBy   time.Time  // when its ranks stay, or the job ends, unless there is room elsewhere; zero where there is
	cramped  bool       // there was none, and they move all the same
	idle     time.Time  // since when the job has slots of it that it doesn't need; zero where that isn't so
	holders  []Share    // agents that hold more of its slots for the job
	pause    *hostPause // nil while it runs
	shrunk   bool       // its agents were started with more slots than they hold
}

// cool is when a host that was lost may be used again.
func (s *hostRecord) cool() time.Time {
	return s.lost.Add(min(coolFirst<<min(max(s.losses-1, 0), 20), coolMost))
}

// elastic says whether the number of ranks follows from the slots that there are.
func (j *Job) elastic() bool { return j.MinNP > 0 }

// stayAt is what is remembered of a host by number.
func (j *Job) stayAt(site int) *hostRecord {
	s := j.stays[site]
	if s == nil {
		s = &hostRecord{}
		j.stays[site] = s
	}
	return s
}

// siteOf is the number of the host whose agent goes by a name; -1 for none. That of an
// agent whose place another has taken is none.
func (j *Job) siteOf(agent string) int {
	for site, host := range j.Sites {
		if s := j.stays[site]; s != nil && s.agent != "" {
			host = s.agent
		}
		if host == agent {
			return site
		}
	}
	return -1
}

// usable says whether ranks may be started on a host.
func (j *Job) usable(site int) bool {
	_, gone := j.lost[site]
	s := j.stays[site]
	return !gone && (s == nil || !s.draining)
}

// room is how many ranks the hosts take.
func (j *Job) room() int {
	total := 0
	for site, n := range j.Capacity {
		switch {
		case !j.usable(site):
		case n == 0 || j.Oversubscribe && !j.elastic():
			return unbounded
		default:
			total += n
		}
	}
	return total
}

// leaving says whether a rank is to make room: its host is, or it is too slow.
func (j *Job) leaving(c *candidate) bool {
	s := j.stays[j.slots[c.slot].site]
	return !c.exited && (c.evicted || s != nil && s.draining)
}

// staying is how many of the generation's ranks are on hosts that they may stay on, or have died and
// are started anew.
func (j *Job) staying() (n int) {
	for _, m := range j.gen.Members {
		if c := j.members[m.ID]; !j.leaving(c) && !(c.exited && j.slots[c.slot].retired) {
			n++
		}
	}
	return n
}

// adapt has the number of ranks follow from the slots, and starts what is missing.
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
			j.note("there are slots for %s: going on", words.Plural(fit, "rank"))
		case fit < j.MinNP && j.short.IsZero():
			j.short = now
			j.at("").warn("the hosts that are left have %s and --min-np is %d: waiting up to %v for hosts", words.Plural(room, "slot"), j.MinNP, j.ElasticTimeout)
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

// useRoom has a job of a fixed size use the slots that there are: for what is missing, and for ranks of
// hosts that have more of them than slots.
func (j *Job) useRoom(now time.Time) {
	if j.Joins && !j.drains() {
		j.relieve()
	}
	j.trim()
	j.add(min(j.awaited(), j.vacant()), now)
}

// fill starts as many candidates as are missing, as far as there is room, and forgets those
// that there is no room for.
func (j *Job) fill(now time.Time) {
	allowed, active := min(j.NP+j.Spares, j.room()), 0
	for i := range j.slots {
		s := &j.slots[i]
		c := s.current
		if s.retired || c == nil || c.evicted && !c.exited || !j.usable(s.site) && !(c.exited && !s.startAt.IsZero()) {
			continue
		}
		if c.exited && s.startAt.IsZero() && c.finished != j.gen.ID {
			continue // nobody takes its place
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

// starveAt is when a job without enough slots ends; zero for never.
func (j *Job) starveAt() time.Time {
	if j.short.IsZero() {
		return j.short
	}
	return j.short.Add(j.ElasticTimeout)
}

// starves ends a job that has waited for hosts in vain: ranks that live save and end.
func (j *Job) starves(now time.Time) {
	cause := Cause{
		Rank: -1, Host: j.Host, Step: j.steps, Kind: control.KindHost,
		Detail: fmt.Sprintf("found slots for %d of the %s that --min-np wants, and waited %v for hosts", j.room(), words.Plural(j.MinNP, "rank"), j.ElasticTimeout),
	}
	if !j.elastic() {
		cause.Detail = fmt.Sprintf("had no host left, and waited %v for one", j.ElasticTimeout)
	}
	if n := len(j.holders()); n > 0 && j.Checkpoint {
		j.at("").warn("no hosts came within %v: %s that are left save a checkpoint and end", j.ElasticTimeout, words.Plural(n, "rank"))
	}
	j.fail(cause, control.StatusTemporary, now)
}

// hostUp takes in a host whose agent is ready: a new one, or one that was lost and is back.
func (j *Job) hostUp(e HostUp, now time.Time) {
	site := slices.Index(j.Sites, e.host)
	_, gone := j.lost[site]
	present := site >= 0 && !gone
	shut, closed := j.shut[e.host]
	if j.phase != training || closed && now.Sub(shut) < shutFor || !j.elastic() && !j.Joins || present && (!j.Joins || !j.usable(site)) || (present || !j.elastic()) && j.missing() == 0 {
		j.do(DismissAgent{e.agent})
		return
	}
	if present {
		j.stayAt(site).holders = append(j.stayAt(site).holders, Share{e.host, e.agent, e.slots})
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
	s := j.stayAt(site)
	if !j.elastic() {
		j.short = time.Time{}
	}
	j.Capacity[site], s.agent, s.up, s.pause = e.slots, e.agent, now, nil
	s.draining, s.leaves, s.told, s.cramped = false, false, false, false // else nobody had asked it
	j.do(UseAgent{e.host, e.agent, e.hello})
	j.at(e.host).note("host %s %s with %s", e.host, how, words.Plural(e.slots, "slot"))
	j.await(now)
}

// relieve has ranks leave hosts that have more of them than slots, as far as others have slots now: those
// of a host that was lost may have had nowhere else to go.
func (j *Job) relieve() {
	if j.Oversubscribe || j.grows() {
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

// load is how many candidates each host has, or is to have, but for those that are to leave.
func (j *Job) load() []int {
	load := make([]int, len(j.Sites))
	for i := range j.slots {
		if s := &j.slots[i]; !s.retired && !(s.current != nil && s.current.evicted && !s.current.exited) {
			load[s.site]++
		}
	}
	return load
}

// strike counts that a host was lost, for how long it is left alone.
func (j *Job) strike(site int, now time.Time) {
	s := j.stayAt(site)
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

// A recruiting is what hosts a job looks for.
type Recruiting struct {
	Slots  int
	Grows  bool            // it goes on well without them
	Except map[string]bool // hosts that it has, or wants to leave alone
	Shrunk []Share         // what it still holds, where hosts are to free the rest
}

// Recruits says what hosts the job looks for now: none where it has what it may have.
func (j *Job) Recruits(now time.Time) (r Recruiting) {
	if j.phase != training || !j.elastic() && !j.Joins || j.gen.ID == 0 {
		return r
	}
	r.Slots, r.Shrunk = j.missing(), j.shrunk()
	r.Grows = j.elastic() && j.short.IsZero() || !j.elastic() && j.room() >= j.NP // of a fixed size: it lacks spares
	r.Except = map[string]bool{}
	for site, host := range j.Sites {
		s := j.stayAt(site)
		if _, gone := j.lost[site]; !gone && !j.Joins || s.draining && !(gone && s.closed) || gone && now.Before(s.cool()) {
			r.Except[host] = true
		}
	}
	return r
}

// occupied says whether a candidate of the job is on a host.
func (j *Job) occupied(site int) bool {
	return slices.ContainsFunc(j.candidates(), func(c *candidate) bool { return j.slots[c.slot].site == site && !(c.exited && c.drained) })
}

// missing is how many slots the job lacks.
func (j *Job) missing() int { return j.Lacks(max(j.top, j.NP)) }

// endAgents has the agents of a host end.
func (j *Job) endAgents(site int) {
	j.do(EndAgent{j.Sites[site]})
	if s := j.stays[site]; s != nil {
		for _, h := range s.holders {
			j.do(DismissAgent{h.Agent})
		}
		s.holders, s.shrunk = nil, false
	}
}

// shortText names the hosts that ranks can be on.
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

package job

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// cluster simulates hosts that offer slots, and the job agents that hold some of those slots.
type cluster struct {
	*islands
	at    map[string]*offering
	known map[string]string // the agent that starts ranks, by host
	did   upkeep
	size  int // requested job size
}

// offering is a host of a cluster.
type offering struct {
	slots   int
	up      bool           // its gorun agent responds
	drained bool           // by gorun drain
	goes    bool           // its gorun agent was asked to stop
	agents  map[string]int // slots held by each of the job's agents
	hello   time.Time      // when the newest agent joins the job and can start sending messages
	again   time.Time      // earliest time at which the job may recruit it again
}

// free returns the number of slots that the host offers.
func (o *offering) free() int {
	if !o.up || o.drained || o.goes {
		return 0
	}
	n := o.slots
	for _, held := range o.agents {
		n -= held
	}
	return n
}

// pick returns a random host that satisfies fits, or "" if there is none.
func (c *cluster) pick(fits func(*offering) bool) string {
	var all []string
	for _, name := range c.hosts {
		if fits(c.at[name]) {
			all = append(all, name)
		}
	}
	if len(all) == 0 {
		return ""
	}
	return all[c.r.IntN(len(all))]
}

// gone kills a job agent and its processes. The job learns of the loss after a delay.
func (c *cluster) gone(agent, why string, after time.Duration) {
	host, _, _ := strings.Cut(agent, "+")
	if _, there := c.at[host].agents[agent]; !there {
		return
	}
	delete(c.at[host].agents, agent)
	for _, p := range c.all() {
		if p.agent == agent && !p.dead {
			p.dead = true // no exit is reported
			if c.trains(p) {
				c.did.forced++
				if c.did.kills+c.did.deaths == 0 {
					c.fail("rank %s ends with its host, and nothing was wrong", p.member)
				}
			}
		}
	}
	c.after(after+c.upTo(100*time.Millisecond), func() { c.tell(HostLost{agent, why}) })
}

// trains reports whether p is a member of the newest generation and the job is still training.
func (c *cluster) trains(p *islander) bool {
	g := c.gens[max(len(c.gens)-1, 0):]
	return len(g) > 0 && !g[0].Done && p.in(g[0])
}

// starts assigns p to its host's agent and reports whether that agent exists.
func (c *cluster) starts(p *islander) bool {
	p.agent = cmp.Or(c.known[p.host], p.host)
	host, _, _ := strings.Cut(p.agent, "+")
	_, there := c.at[host].agents[p.agent]
	return there
}

// carries performs the acts that concern agents.
func (c *cluster) carries(a Act) {
	switch a := a.(type) {
	case Start:
		c.note("start %s on %s", a.Member, a.Place.Host)
	case UseAgent:
		c.known[a.Host] = a.Agent
	case EndAgent:
		agent := cmp.Or(c.known[a.Host], a.Host)
		c.after(c.upTo(50*time.Millisecond), func() { c.gone(agent, "its agent has left", 0) })
	case Note:
		if host, _, stays := strings.Cut(strings.TrimPrefix(a.Line, staysNote), notDrained); stays {
			c.at[host].drained = false // as gorun drain does when a job cannot leave
		}
	case DismissAgent:
		c.after(c.upTo(50*time.Millisecond), func() { c.gone(a.Agent, "its agent has left", 0) })
	case Signal:
		if p := c.procs[a.Member]; p != nil && !p.dead && c.job.phase == training && c.trains(p) && c.faults() == 0 {
			c.fail("rank %s gets a signal, and nothing was wrong", a.Member)
		}
	}
}

func (c *cluster) faults() int { return c.did.kills + c.did.deaths + c.did.forced }

// committed checks a newly committed generation.
func (c *cluster) committed() {
	switch g := c.gens[len(c.gens)-1]; {
	case g.ID == 1 || g.Done:
	case g.Planned:
		c.did.moves++
	case c.faults() == 0:
		c.fail("a step fails for generation %d, and nothing was wrong: %s", g.ID, g.Why)
	}
}

// recruit starts agents when the job needs hosts, as the coordinator does.
func (c *cluster) recruit() {
	want := c.job.Recruits(c.now)
	for _, s := range want.Shrunk {
		if held := c.at[s.Host].agents; held[s.Agent] > s.Slots {
			held[s.Agent] = s.Slots
		}
	}
	for _, host := range c.hosts {
		o := c.at[host]
		if want.Slots == 0 || o.free() == 0 || want.Except[host] || c.now.Before(o.again) {
			continue
		}
		c.seq++
		agent, slots := fmt.Sprintf("%s+%d", host, c.seq), min(o.free(), want.Slots)
		want.Slots -= slots
		o.agents[agent], o.again = slots, c.now.Add(5*time.Second)
		ready := 50*time.Millisecond + c.upTo(time.Second)
		o.hello = c.now.Add(ready)
		c.after(ready, func() {
			if _, there := o.agents[agent]; there {
				c.tell(HostUp{host: host, agent: agent, slots: slots})
			}
		})
	}
	c.after(500*time.Millisecond, c.recruit)
}

// room returns the total slots of the available hosts, including the slots that the job holds.
func (c *cluster) room() (n int) {
	for _, host := range c.hosts {
		if o := c.at[host]; o.up && !o.drained && !o.goes {
			n += o.slots
		}
	}
	return n
}

func (c *cluster) String() string {
	var all []string
	for _, host := range slices.Sorted(maps.Keys(c.at)) {
		o := c.at[host]
		all = append(all, fmt.Sprintf("%s: %d slots, up %v, drained %v, held %v", host, o.slots, o.up, o.drained, o.agents))
	}
	return strings.Join(all, "; ")
}

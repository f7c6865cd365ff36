package job

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// cluster is hosts that offer slots, and the job's agents that hold some of them.
type cluster struct {
	*islands
	at    map[string]*offering
	known map[string]string // agent by host, where ranks are started
	did   upkeep
	size  int // that the job was asked to have
}

// offering is a host of a cluster.
type offering struct {
	slots   int
	up      bool           // its gorun agent answers
	drained bool           // by gorun drain
	goes    bool           // its gorun agent was asked to end
	agents  map[string]int // the job's, and the slots of each
	hello   time.Time      // when the newest of them is part of the job: it says nothing before
	again   time.Time      // when the job looks at it next
}

// free is the slots that it offers.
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

// pick is a host for which something holds; "" for none.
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

// gone ends a job agent and all that it has started, of which the job hears after a while.
func (c *cluster) gone(agent, why string, after time.Duration) {
	host, _, _ := strings.Cut(agent, "+")
	if _, there := c.at[host].agents[agent]; !there {
		return
	}
	delete(c.at[host].agents, agent)
	for _, p := range c.all() {
		if p.agent == agent && !p.dead {
			p.dead = true // nobody tells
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

// trains says whether a process is part of the newest generation, and that is not the last.
func (c *cluster) trains(p *islander) bool {
	g := c.gens[max(len(c.gens)-1, 0):]
	return len(g) > 0 && !g[0].Done && p.in(g[0])
}

// starts says by which agent a process is started, where it is there.
func (c *cluster) starts(p *islander) bool {
	p.agent = cmp.Or(c.known[p.host], p.host)
	host, _, _ := strings.Cut(p.agent, "+")
	_, there := c.at[host].agents[p.agent]
	return there
}

// carries out what concerns agents.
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
			c.at[host].drained = false // as gorun drain has it where a job can't leave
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

// committed looks at a new generation.
func (c *cluster) committed() {
	switch g := c.gens[len(c.gens)-1]; {
	case g.ID == 1 || g.Done:
	case g.Planned:
		c.did.moves++
	case c.faults() == 0:
		c.fail("a step fails for generation %d, and nothing was wrong: %s", g.ID, g.Why)
	}
}

// recruit has agents started where the job looks for hosts, as keepers do.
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

// room is the slots of hosts that offer them, those that the job has among them.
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

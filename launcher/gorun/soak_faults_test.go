package main

import (
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/gorun-ml/gorun/launcher/job"
)

// mostKills limits how often a host is killed, because the job's cooldown for that host doubles each time.
const mostKills = 4

// fault injects a random fault and returns its name, or "" if the chosen fault is currently impossible.
func (c *soakedCluster) fault() string {
	c.Helper()
	all := []struct {
		name string
		host bool // may also kill a coordinator replica
		f    func() bool
	}{
		{"rank killed", false, c.behead},
		{"rank killed", false, c.behead},
		{"rank killed", false, c.behead},
		{"rank stopped", false, c.halt},
		{"resize", false, c.resize},
		{"resize", false, c.resize},
		{"resize", false, c.resize},
		{"restart", true, func() bool { return c.restart(c.gorun) }},
		{"another gorun", true, func() bool { return c.restart(c.other) }},
		{"host killed", true, c.kill},
		{"agent killed", true, c.crash},
		{"drain", true, c.drain},
		{"drain", true, c.drain},
		{"host joins or leaves", true, c.comeOrGo},
		{"coordinator killed", true, c.orphan},
	}
	do := all[c.r.IntN(len(all))]
	if do.host && c.detached && !c.kept() {
		c.until("three live coordinator replicas on hosts that aren't drained", c.kept)
		c.settle()
	}
	c.doing = do.name
	if !do.f() {
		return ""
	}
	c.settle()
	return do.name
}

// behead kills a rank, provided that other ranks hold the job's state.
func (c *soakedCluster) behead() bool { return c.strike(syscall.SIGKILL) }

// halt stops a rank permanently with SIGSTOP.
func (c *soakedCluster) halt() bool { return c.strike(syscall.SIGSTOP) }

func (c *soakedCluster) strike(s syscall.Signal) bool {
	if len(c.ranks) < 2 {
		return false
	}
	c.finish(c.ranks[c.r.IntN(len(c.ranks))].PID, s)
	return true
}

// any returns a random host whose agent is running.
func (c *soakedCluster) any() *soakedHost {
	there := c.there()
	return there[c.r.IntN(len(there))]
}

func (c *soakedCluster) resize() bool {
	c.size = 1 + (c.size+c.r.IntN(4))%5 // a different size from 1 to 5
	c.run(c.terminal(), "resize", c.name, strconv.Itoa(c.size))
	return true
}

// restart stops an agent with SIGTERM and starts it again.
func (c *soakedCluster) restart(gorun string) bool {
	h := c.any()
	c.end(h)
	h.gorun = gorun
	c.up(h)
	return true
}

// kill kills all processes of a host and then restarts its agent.
func (c *soakedCluster) kill() bool {
	h := c.any()
	if !c.loses(h) {
		return false
	}
	c.wipe(h)
	<-h.gone
	c.up(h)
	return true
}

// loses reports whether the job may lose h, and if so counts the loss. It may not if it would lose all its ranks or
// face a long cooldown.
func (c *soakedCluster) loses(h *soakedHost) bool {
	if h.kills >= mostKills || !slices.ContainsFunc(c.ranks, func(r job.RankState) bool { return r.Host != h.name }) {
		return false
	}
	h.kills++
	return true
}

// crash kills only the agent of a host. The ranks of an attached job exit with it.
func (c *soakedCluster) crash() bool {
	h := c.any()
	if !c.detached && !c.loses(h) {
		return false
	}
	c.signal(h.agent.Process.Pid, syscall.SIGKILL)
	<-h.gone
	if !c.detached {
		c.until("the end of the ranks on "+h.name, func() bool { return len(h.living()) == 0 })
	}
	c.up(h)
	return true
}

// drain drains a host, or undoes an earlier drain.
func (c *soakedCluster) drain() bool {
	i := slices.IndexFunc(c.hosts, func(h *soakedHost) bool { return h.drained && !h.away })
	if i >= 0 {
		c.hosts[i].drained = false
		c.run(c.terminal(), "drain", "--join", c.any().addr(), "--undo", c.hosts[i].name)
		return true
	}
	h := c.any()
	out, err := c.try(c.terminal(), "drain", "--join", c.any().addr(), h.name)
	if err != nil && !strings.Contains(out, ", which is not drained: ") { // recently lost hosts are cooling down
		c.Fatalf("drain %s: %v: %s", h.name, err, out)
	}
	if h.drained = err == nil; !h.drained {
		c.Logf("the drain of %s was refused", h.name)
		c.settle()
	}
	return h.drained
}

// comeOrGo adds or removes a fifth host.
func (c *soakedCluster) comeOrGo() bool {
	switch {
	case len(c.hosts) < 5:
		c.join()
	case c.hosts[4].away:
		c.up(c.hosts[4])
	default:
		c.end(c.hosts[4])
	}
	return true
}

// orphan kills a coordinator replica. Half of the time it is the leader.
func (c *soakedCluster) orphan() bool {
	if !c.detached {
		return false
	}
	hosts := append([]string{c.keepers.Leader}, c.keepers.Hosts...)
	c.finish(c.keepers.PIDs[hosts[c.r.IntN(len(hosts))]], syscall.SIGKILL)
	return true
}

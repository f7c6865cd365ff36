package main

import (
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/gorun-ml/gorun/launcher/job"
)

// mostKills bounds how often a job loses a host: each time it leaves that host alone for twice as long.
const mostKills = 4

// fault has the next thing happen, and returns its name: "" if it drew one that can't happen now.
func (c *soakedCluster) fault() string {
	c.Helper()
	all := []struct {
		name string
		host bool // a keeper may go with it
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
		{"keeper killed", true, c.orphan},
	}
	do := all[c.r.IntN(len(all))]
	if do.host && c.detached && !c.kept() {
		c.until("three living keepers on hosts that aren't drained", c.kept)
		c.settle()
	}
	c.doing = do.name
	if !do.f() {
		return ""
	}
	c.settle()
	return do.name
}

// behead kills a rank, where others have the job's state.
func (c *soakedCluster) behead() bool { return c.strike(syscall.SIGKILL) }

// halt stops one for good.
func (c *soakedCluster) halt() bool { return c.strike(syscall.SIGSTOP) }

func (c *soakedCluster) strike(s syscall.Signal) bool {
	if len(c.ranks) < 2 {
		return false
	}
	c.finish(c.ranks[c.r.IntN(len(c.ranks))].PID, s)
	return true
}

// any is a host that is there.
func (c *soakedCluster) any() *soakedHost {
	there := c.there()
	return there[c.r.IntN(len(there))]
}

func (c *soakedCluster) resize() bool {
	c.size = 1 + (c.size+c.r.IntN(4))%5 // another one of 1 to 5
	c.run(c.terminal(), "resize", c.name, strconv.Itoa(c.size))
	return true
}

// restart ends an agent by SIGTERM, and starts it anew.
func (c *soakedCluster) restart(gorun string) bool {
	h := c.any()
	c.end(h)
	h.gorun = gorun
	c.up(h)
	return true
}

// kill ends all that runs on a host.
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

// loses counts the loss of a host's ranks, unless the job would begin anew without them or wait for long.
func (c *soakedCluster) loses(h *soakedHost) bool {
	if h.kills >= mostKills || !slices.ContainsFunc(c.ranks, func(r job.RankState) bool { return r.Host != h.name }) {
		return false
	}
	h.kills++
	return true
}

// crash ends the agent of a host alone. The ranks of an attached job go with it.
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

// drain has ranks leave a host, or come back to one.
func (c *soakedCluster) drain() bool {
	i := slices.IndexFunc(c.hosts, func(h *soakedHost) bool { return h.drained && !h.away })
	if i >= 0 {
		c.hosts[i].drained = false
		c.run(c.terminal(), "drain", "--join", c.any().addr(), "--undo", c.hosts[i].name)
		return true
	}
	h := c.any()
	out, err := c.try(c.terminal(), "drain", "--join", c.any().addr(), h.name)
	if err != nil && !strings.Contains(out, ", which is not drained: ") { // hosts that were just lost are left alone
		c.Fatalf("drain %s: %v: %s", h.name, err, out)
	}
	if h.drained = err == nil; !h.drained {
		c.Logf("the drain of %s was refused", h.name)
		c.settle()
	}
	return h.drained
}

// comeOrGo has a fifth host join, or leave for good.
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

// orphan kills a keeper: half of the time the one that leads.
func (c *soakedCluster) orphan() bool {
	if !c.detached {
		return false
	}
	hosts := append([]string{c.keepers.Leader}, c.keepers.Hosts...)
	c.finish(c.keepers.PIDs[hosts[c.r.IntN(len(hosts))]], syscall.SIGKILL)
	return true
}

package job

import (
	"container/heap"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/testutil/testsize"
)

// repairs is the number of schedules that TestMaintenance runs.
var repairs = flag.Int("maintenance", 500, "play so many random schedules of a cluster's maintenance")

// TestMaintenance runs random schedules of cluster maintenance during training: agents restart, hosts are drained,
// join and leave permanently, and the job is resized. Every second schedule also has faults. Without a fault, no
// step may fail and no member of a generation may be killed. Once the cluster is quiet, the job must have its
// requested size, run only on available hosts, and hold no unused slots.
func TestMaintenance(t *testing.T) {
	testsize.Long(t)
	var all upkeep
	for k := range *repairs {
		seed := *seedFrom + uint64(k)
		why, u, log := playMaintenance(seed)
		all.add(u)
		if why != "" {
			t.Run(fmt.Sprint(seed), func(t *testing.T) {
				t.Errorf("%s; again: go test ./launcher/job -run 'TestMaintenance$' -maintenance 1 -seed %d\n  %s", why, seed, strings.Join(log, "\n  "))
			})
		}
	}
	t.Logf("%d schedules: %+v", *repairs, all)
	if n := *repairs; n >= 100 && (all.drains < n || all.undone < n/4 || all.restarts < n || all.resizes < n || all.joins < n/4 || all.kills < n/4 || all.moves < n) {
		t.Errorf("the schedules are too dull to prove anything: %+v", all)
	}
}

// upkeep counts the events that occurred in schedules.
type upkeep struct {
	drains, refused, undone, restarts, resizes, joins, farewells int
	kills, deaths, forced                                        int // hosts and ranks that died without leaving first
	moves                                                        int // planned generation changes
}

func (u *upkeep) add(v upkeep) {
	u.drains += v.drains
	u.refused += v.refused
	u.undone += v.undone
	u.restarts += v.restarts
	u.resizes += v.resizes
	u.joins += v.joins
	u.farewells += v.farewells
	u.kills += v.kills
	u.deaths += v.deaths
	u.forced += v.forced
	u.moves += v.moves
}

const (
	playedFor  = 90 * time.Second // duration of the maintenance
	quietFor   = time.Minute      // quiet period afterwards
	leavesIn   = 15 * time.Second // how long a stopping agent waits for its ranks to leave
	endlessRun = 1 << 30          // steps
)

func playMaintenance(seed uint64) (wrong string, did upkeep, log []string) {
	w := &islands{
		r: rand.New(rand.NewPCG(seed, 25)), now: time.Unix(1000, 0), agents: map[string]string{}, away: map[string]bool{},
		held: map[string][]func(){}, procs: map[string]*islander{}, moving: map[uint64]bool{}, target: endlessRun,
	}
	c := &cluster{islands: w, at: map[string]*offering{}, known: map[string]string{}}
	w.cluster = c
	total := 0
	for _, name := range []string{"a", "b", "c", "d", "e"}[:3+w.r.IntN(3)] {
		o := &offering{slots: 1 + w.r.IntN(3), up: true, agents: map[string]int{}}
		total += o.slots
		w.hosts, c.at[name] = append(w.hosts, name), o
	}
	r := Rules{
		Job: "7f3a", Host: "keepers", Restarts: 1000, Source: true, StartTimeout: time.Minute, Grace: 5 * time.Second, ElasticTimeout: time.Hour, Joins: true,
	}
	r.NP = 1 + w.r.IntN(total-1) // one slot is free at least
	elastic := w.r.IntN(2) == 0
	if elastic {
		r.MinNP, r.MaxNP = 1+w.r.IntN(r.NP), r.NP+w.r.IntN(3)
	}
	c.size = max(r.NP, r.MaxNP)
	for left := r.NP; left > 0; {
		for _, name := range w.hosts {
			if n := min(left, c.at[name].slots); n > 0 {
				r.Sites, r.Capacity = append(r.Sites, name), append(r.Capacity, n)
				for range n {
					r.Placed = append(r.Placed, len(r.Sites)-1)
				}
				c.at[name].agents[name] = n
				left -= n
			}
		}
	}
	w.note("%d ranks (%d to %d) on %v with %v slots, of hosts %v", r.NP, r.MinNP, r.MaxNP, r.Sites, r.Capacity, w.hosts)
	w.job = New(r, w.now)
	spaceReviews(w.job, seed)
	w.act(w.job.Begin(w.now))
	actions := []func(){c.drain, c.drain, c.undo, c.resize, c.resize, c.restart, c.restart, c.join, c.farewell}
	if seed%2 == 1 {
		actions = append(actions, c.kill, c.die, c.die)
	}
	for range 4 + w.r.IntN(12) {
		w.after(time.Second+w.upTo(playedFor), actions[w.r.IntN(len(actions))])
	}
	w.after(0, c.recruit)
	w.after(playedFor+quietFor, c.rest)
	for end := w.now.Add(time.Hour); w.job.phase != over && w.wrong == ""; {
		due := w.job.Deadline()
		if len(w.queue) > 0 && (due.IsZero() || !w.queue[0].at.After(due)) {
			e := heap.Pop(&w.queue).(entry)
			w.now = e.at
			e.do()
		} else {
			w.now = due
			w.tell(Tick{})
		}
		if w.now.After(end) {
			w.fail("the job has not ended after an hour")
		}
	}
	if v := w.job.Verdict(w.now); w.wrong == "" && (!v.OK || v.Steps != w.target && w.saw.anew == 0) {
		w.fail("verdict %+v (%v), want %d steps", v, v.Cause, w.target)
	}
	return w.wrong, c.did, w.log
}

// spare returns a host that may be shut down, or "". Like an operator, it takes down one host at a time and leaves
// the job enough slots.
func (c *cluster) spare() string {
	if len(c.gens) == 0 || c.pick(func(o *offering) bool { return !o.up || o.goes }) != "" {
		return ""
	}
	all := c.room()
	return c.pick(func(o *offering) bool { return len(o.agents) == 0 || all-o.slots >= max(c.job.MinNP, 1) })
}

// drain simulates gorun drain.
func (c *cluster) drain() {
	host := c.pick(func(o *offering) bool { return o.up && !o.goes })
	if host == "" || len(c.gens) == 0 {
		return
	}
	o := c.at[host]
	if goes := c.pick(func(o *offering) bool { return o.goes }); goes != "" && c.room()-o.slots < max(c.job.MinNP, 1) {
		return // an operator would leave the job enough slots
	}
	was := o.drained
	o.drained = true
	done, err := c.job.MayDrain(host)
	_, unused := err.(Unused)
	c.note("gorun drain %s: %v %v", host, done, err)
	c.did.drains++
	switch {
	case err != nil && !unused:
		o.drained = was
		c.did.refused++
	case !done:
		c.tell(DrainAsked{Host: host, By: "ann", Closed: true})
	}
}

// undo simulates gorun drain --undo.
func (c *cluster) undo() {
	if host := c.pick(func(o *offering) bool { return o.drained }); host != "" {
		c.did.undone++
		c.reopen(host)
	}
}

func (c *cluster) reopen(host string) {
	c.note("gorun drain --undo %s", host)
	c.at[host].drained = false
	c.tell(DrainAsked{Host: host, By: "ann", Undo: true})
}

// resize simulates gorun resize.
func (c *cluster) resize() {
	to, free := 1+c.r.IntN(8), 0
	for _, o := range c.at {
		free += o.free()
	}
	if c.job.MayResize(to) != nil || c.job.Lacks(to) > free {
		return
	}
	c.note("gorun resize %d", to)
	c.did.resizes++
	c.size = to
	c.tell(ResizeAsked{to, "ann"})
}

// restart stops a host's agent with SIGTERM and starts it again.
func (c *cluster) restart() {
	if host := c.spare(); host != "" {
		c.did.restarts++
		c.leave(host, 300*time.Millisecond+c.upTo(5*time.Second))
	}
}

// farewell stops a host's agent permanently.
func (c *cluster) farewell() {
	if host := c.spare(); host != "" {
		c.did.farewells++
		c.leave(host, 0)
	}
}

// leave stops a host's agent gracefully, giving its ranks a limited time to move.
func (c *cluster) leave(host string, back time.Duration) {
	o := c.at[host]
	o.goes = true
	c.note("the agent of %s is asked to end", host)
	for _, agent := range slices.Sorted(maps.Keys(o.agents)) {
		c.after(max(o.hello.Sub(c.now), 0), func() {
			if _, there := o.agents[agent]; there {
				c.tell(DrainAsked{Host: agent, By: "its agent was asked to stop", Leaves: true})
			}
		})
	}
	late := c.now.Add(leavesIn)
	var look func()
	look = func() {
		if len(o.agents) > 0 && c.now.Before(late) {
			c.after(20*time.Millisecond, look)
			return
		}
		for _, agent := range slices.Sorted(maps.Keys(o.agents)) {
			c.note("agent %s has not left %s", agent, host)
			c.gone(agent, "its agent has left", 0)
		}
		c.down(host, back)
	}
	c.after(0, look)
}

// down takes a host's agent down. It returns after the duration back, or never if back is 0.
func (c *cluster) down(host string, back time.Duration) {
	o := c.at[host]
	o.up, o.goes, o.drained = false, false, false
	c.note("%s is down", host)
	if back == 0 {
		c.hosts = slices.DeleteFunc(slices.Clone(c.hosts), func(h string) bool { return h == host })
		return
	}
	c.after(back, func() {
		c.note("%s is up", host)
		o.up = true
	})
}

// kill kills all processes on a host.
func (c *cluster) kill() {
	host := c.spare()
	others := 0
	for _, p := range c.all() {
		if !p.dead && p.holds && p.host != host {
			others++
		}
	}
	if host == "" || others == 0 { // losing the last copy of the state would restart training
		return
	}
	c.note("%s is killed", host)
	c.did.kills++
	for _, agent := range slices.Sorted(maps.Keys(c.at[host].agents)) {
		c.gone(agent, "it doesn't answer any more", time.Second+c.upTo(time.Second))
	}
	c.down(host, time.Second+c.upTo(5*time.Second))
}

// die kills a rank.
func (c *cluster) die() {
	before := c.saw.deaths
	if holders := slices.DeleteFunc(c.all(), func(p *islander) bool { return p.dead || !p.holds }); len(holders) > 1 {
		c.death()
	}
	c.did.deaths += c.saw.deaths - before
}

// join adds a host.
func (c *cluster) join() {
	name := fmt.Sprintf("new%d", c.did.joins)
	c.did.joins++
	c.hosts = append(slices.Clone(c.hosts), name)
	c.at[name] = &offering{slots: 1 + c.r.IntN(3), up: true, agents: map[string]int{}}
	c.note("%s joins with %d slots", name, c.at[name].slots)
}

// rest checks the job's size and placement after the quiet period, and then lets the job finish.
func (c *cluster) rest() {
	if c.room() < max(c.job.MinNP, 1) || !c.job.elastic() && c.room() < c.size {
		for _, host := range c.hosts {
			if c.at[host].drained {
				c.reopen(host)
			}
		}
		if c.room() < c.size {
			c.join()
		}
		c.after(quietFor, c.rest)
		return
	}
	want, ranks := min(c.size, c.room()), map[string]int{}
	g := c.gens[len(c.gens)-1]
	for _, m := range g.Members {
		ranks[c.procs[m.ID].host]++
	}
	if len(g.Members) != want {
		c.fail("%d ranks, want %d: %v; the cluster has %s", len(g.Members), want, ranks, c)
	}
	for _, host := range slices.Sorted(maps.Keys(c.at)) {
		o := c.at[host]
		held := 0
		for _, n := range o.agents {
			held += n
		}
		switch {
		case ranks[host] > 0 && (!o.up || o.drained):
			c.fail("%d ranks are on %s, which offers nothing", ranks[host], host)
		case ranks[host] > held:
			c.fail("%d ranks are on %s, and the job holds %d slots there", ranks[host], host, held)
		case ranks[host] < held:
			c.fail("the job holds %d slots of %s, and has %d ranks there", held, host, ranks[host])
		}
	}
	c.target = c.done + 10
}

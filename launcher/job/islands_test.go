package job

import (
	"container/heap"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
)

// voyages is the number of schedules that TestIslands runs.
var voyages = flag.Int("islands", 500, "play so many random schedules of hosts that are cut off")

// TestIslands runs the real job state machine in simulated time against random schedules in which hosts are cut
// off, are wrongly declared lost and return, while ranks die. Messages to or from an isolated host arrive when it
// returns. If a whole generation is isolated, it keeps training until its leases expire. As in TestSchedules, a
// seed identifies a schedule.
func TestIslands(t *testing.T) {
	testsize.Long(t)
	var all voyage
	for k := range *voyages {
		seed := *seedFrom + uint64(k)
		why, v, log := playIslands(seed, false)
		all.add(v)
		if why != "" {
			t.Run(fmt.Sprint(seed), func(t *testing.T) {
				t.Errorf("%s; again: go test ./launcher/job -run 'TestIslands$' -islands 1 -seed %d\n  %s", why, seed, strings.Join(log, "\n  "))
			})
		}
	}
	t.Logf("%d schedules: %+v", *voyages, all)
	if n := *voyages; n >= 100 && (all.cuts < n || all.returns < n/2 || all.anew < n/20 || all.hostless > n/10) {
		t.Errorf("the schedules are too dull to prove anything: %+v", all)
	}
}

// TestAllHostsAreCutOff is like TestIslands, but with checkpoints and with partitions that may isolate every host
// from the coordinator. The job, elastic or not, must resume from a checkpoint when hosts return.
func TestAllHostsAreCutOff(t *testing.T) {
	testsize.Long(t)
	var all voyage
	for k := range *voyages {
		seed := *seedFrom + uint64(k)
		why, v, log := playIslands(seed, true)
		all.add(v)
		if why != "" || v.hostless > 0 {
			t.Run(fmt.Sprint(seed), func(t *testing.T) {
				t.Errorf("%s, %d times without a host; again: go test ./launcher/job -run 'TestAllHosts' -islands 1 -seed %d\n  %s", why, v.hostless, seed, strings.Join(log, "\n  "))
			})
		}
	}
	t.Logf("%d schedules: %+v", *voyages, all)
	if n := *voyages; n >= 100 && (all.anew < n/5 || all.returns < n) {
		t.Errorf("the schedules are too dull to prove anything: %+v", all)
	}
}

// voyage counts the events that occurred in schedules.
type voyage struct{ generations, cuts, rumours, deaths, returns, anew, beyond, hostless int }

func (v *voyage) add(w voyage) {
	v.generations += w.generations
	v.cuts += w.cuts
	v.rumours += w.rumours
	v.deaths += w.deaths
	v.returns += w.returns
	v.anew += w.anew
	v.beyond += w.beyond
	v.hostless += w.hostless
}

// islands simulates a job and its hosts, some of which may be unreachable.
type islands struct {
	r     *rand.Rand
	job   *Job
	now   time.Time
	queue agenda
	seq   int
	log   []string
	wrong string
	saw   voyage

	hosts  []string
	agents map[string]string   // current agent, by host
	away   map[string]bool     // hosts that are cut off
	held   map[string][]func() // undelivered messages to or from those hosts
	cut    int                 // number of partitions so far
	whole  bool                // all hosts may be cut off at once
	procs  map[string]*islander
	gens   []rendezvous.Generation
	synced uint64          // newest generation that has started
	moving map[uint64]bool // generations with a step in progress
	newest uint64          // newest generation that has completed a step
	done   int             // steps completed in the newest state
	lost   int             // completed steps that were lost
	target int

	cluster *cluster // simulates the hosts' agents; nil if agents are always up
}

// islander is a process on a host.
type islander struct {
	member, host string
	agent        string // the agent that started it, in a cluster
	knows        uint64
	finished     uint64
	state        int // steps done
	holds        bool
	dead         bool
	registered   bool
	free         time.Time
}

const (
	slotsOfIsland = 2
	leaseAtLeast  = 9 * time.Second // a lease lasts 10 s and is renewed every second
)

func playIslands(seed uint64, whole bool) (wrong string, saw voyage, log []string) {
	w := &islands{
		r: rand.New(rand.NewPCG(seed, 9)), now: time.Unix(1000, 0), agents: map[string]string{}, away: map[string]bool{},
		held: map[string][]func(){}, procs: map[string]*islander{}, moving: map[uint64]bool{},
	}
	w.hosts = []string{"a", "b", "c", "d"}[:2+w.r.IntN(3)]
	np, spares := 1+w.r.IntN(slotsOfIsland*len(w.hosts)), w.r.IntN(2)
	w.target = 50 + w.r.IntN(350)
	placed := make([]int, np)
	for i := range placed {
		placed[i] = i % len(w.hosts)
	}
	slices.Sort(placed)
	capacity := make([]int, len(w.hosts))
	for i, h := range w.hosts {
		capacity[i], w.agents[h] = slotsOfIsland, h
	}
	w.note("%d ranks on %d hosts, %d spares, %d steps", np, len(w.hosts), spares, w.target)
	rules := Rules{
		Job: "7f3a", Host: "keepers", Sites: w.hosts, Placed: placed, Capacity: capacity, NP: np, Spares: spares, Restarts: 1000, Source: true,
		StartTimeout: time.Minute, Grace: 5 * time.Second, MinNP: 1, MaxNP: np, ElasticTimeout: time.Hour, Joins: seed%2 == 1,
		HostTimeout: []time.Duration{time.Second, 15 * time.Second, time.Minute}[seed%3], HostsReturn: true,
	}
	w.whole = whole
	if whole {
		rules.Joins, rules.Checkpoint = true, true
		if seed%2 == 1 {
			rules.MinNP, rules.MaxNP = 0, 0
		}
	}
	w.job = New(rules, w.now)
	spaceReviews(w.job, seed)
	w.act(w.job.Begin(w.now))
	for range 1 + w.r.IntN(4) {
		w.after(w.upTo(time.Minute), w.cutOff)
	}
	for range w.r.IntN(4) {
		w.after(w.upTo(time.Minute), w.death)
	}
	if w.r.IntN(3) == 0 {
		w.after(w.upTo(time.Minute), w.rumour)
	}
	w.after(0, w.recruit)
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
	switch v := w.job.Verdict(w.now); {
	case w.wrong != "":
	case v.Cause != nil && v.Cause.Kind == control.KindHost && w.job.gen.Done && v.Steps == w.target: // lost during its work after worker.Run
	case v.Cause != nil && v.Cause.Kind == control.KindHost && len(w.job.lost) == len(w.job.Sites):
		w.saw.hostless++
	case whole && v.Restarts > w.saw.cuts+w.saw.rumours+w.saw.deaths:
		w.fail("%d restarts for %+v", v.Restarts, w.saw)
	case rules.HostTimeout == time.Minute && w.lost > 0 && w.saw.deaths+w.saw.rumours == 0:
		w.fail("outages of less than a minute have cost %d steps", w.lost)
	case !v.OK || v.Steps != w.target:
		w.fail("verdict %+v (%v), want %d steps", v, v.Cause, w.target)
	}
	w.saw.generations = len(w.gens)
	return w.wrong, w.saw, w.log
}

func (w *islands) note(format string, args ...any) {
	w.log = append(w.log, fmt.Sprintf("%8.3f s  ", w.now.Sub(time.Unix(1000, 0)).Seconds())+fmt.Sprintf(format, args...))
}

func (w *islands) fail(format string, args ...any) {
	if w.wrong == "" {
		w.wrong = fmt.Sprintf(format, args...)
	}
}

func (w *islands) upTo(d time.Duration) time.Duration { return time.Duration(w.r.Int64N(int64(d))) }

func (w *islands) after(d time.Duration, do func()) {
	w.seq++
	heap.Push(&w.queue, entry{w.now.Add(d), w.seq, do})
}

// passes delivers a message to or from a host after d, or later when the host is reachable again.
func (w *islands) passes(host string, d time.Duration, do func()) {
	w.after(d, func() {
		if w.away[host] {
			w.held[host] = append(w.held[host], do)
		} else {
			do()
		}
	})
}

// says delivers a process's message after a random delay, preserving order.
func (w *islands) says(p *islander, e Event) {
	at := w.now.Add(w.upTo(20 * time.Millisecond))
	if at.Before(p.free) {
		at = p.free
	}
	p.free = at
	w.passes(p.host, at.Sub(w.now), func() { w.tell(e) })
}

func (w *islands) tell(e Event) { w.act(w.job.Handle(e, w.now)) }

// all returns the processes in a deterministic order.
func (w *islands) all() []*islander {
	var all []*islander
	for _, member := range slices.Sorted(maps.Keys(w.procs)) {
		all = append(all, w.procs[member])
	}
	return all
}

func (w *islands) act(acts []Act) {
	for _, a := range acts {
		if w.cluster != nil {
			w.cluster.carries(a)
		}
		switch a := a.(type) {
		case Start:
			p := &islander{member: a.Member, host: a.Place.Host}
			if w.procs[a.Member] != nil {
				w.fail("%s is started twice", a.Member)
			}
			if _, gone := w.job.lost[slices.Index(w.job.Sites, p.host)]; gone {
				w.fail("%s is started on %s, which is lost", a.Member, p.host)
			}
			w.passes(p.host, 0, func() {
				if w.cluster != nil && !w.cluster.starts(p) {
					return
				}
				w.procs[a.Member] = p
				w.says(p, Started{a.Member, 4711})
				w.after(5*time.Millisecond+w.upTo(500*time.Millisecond), func() {
					if p.registered = !p.dead; p.registered {
						w.says(p, Registered{rendezvous.Member{ID: a.Member, Host: p.host, Addr: "a:" + a.Member}})
					}
				})
			})
		case Signal:
			if c := w.job.members[a.Member]; c != nil {
				w.passes(c.host, 0, func() { w.end(w.procs[a.Member], Ending{Status: 128 + int(a.Signal), Signal: a.Signal}) })
			}
		case EndAgent:
			if w.cluster != nil {
				continue
			}
			ends := slices.DeleteFunc(w.all(), func(p *islander) bool { return p.host != a.Host })
			w.passes(a.Host, w.upTo(50*time.Millisecond), func() {
				for _, p := range ends {
					w.end(p, Ending{Status: 1})
				}
			})
		case Commit:
			w.commit(a.Next)
		case Command:
			if a.Command.Stop {
				w.note("told to stop: %s", a.Command.Why)
				for _, p := range w.all() {
					w.passes(p.host, 0, func() { w.end(p, Ending{Status: 1}) })
				}
			}
		case Note:
			w.note("%s", a.Line)
		}
	}
}

func (w *islands) commit(g rendezvous.Generation) {
	var ids []string
	for _, m := range g.Members {
		ids = append(ids, m.ID)
		if w.procs[m.ID] == nil || !w.procs[m.ID].registered {
			w.fail("generation %d has %s, which has not registered", g.ID, m.ID)
		} else if !g.Done && w.job.members[m.ID].exited {
			w.fail("generation %d has %s, which is known to be dead", g.ID, m.ID)
		}
	}
	w.note("generation %d: %s (done: %v)", g.ID, strings.Join(ids, " "), g.Done)
	if last := len(w.gens); g.ID != uint64(last+1) || last > 0 && w.gens[last-1].Done {
		w.fail("generation %d follows %d", g.ID, last)
	}
	w.gens = append(w.gens, g)
	if w.cluster != nil {
		w.cluster.committed()
	}
	for _, p := range w.all() {
		w.passes(p.host, w.upTo(30*time.Millisecond), func() { w.learn(p, g) })
	}
}

// in reports whether p is a member of g.
func (p *islander) in(g rendezvous.Generation) bool {
	return slices.ContainsFunc(g.Members, func(m rendezvous.Member) bool { return m.ID == p.member })
}

func (w *islands) learn(p *islander, g rendezvous.Generation) {
	if p.dead || g.ID <= p.knows {
		return
	}
	was := p.knows > 0 && p.in(w.gens[p.knows-1])
	p.knows = g.ID
	switch {
	case g.Done, was && !p.in(g) && g.Planned:
		w.end(p, Ending{})
	case was && !p.in(g):
		w.end(p, Ending{Status: 1})
	default:
		w.train()
	}
}

// together reports whether all of g's ranks are alive, are in g and can reach each other.
func (w *islands) together(g rendezvous.Generation) (all []*islander, ok bool) {
	for _, m := range g.Members {
		p := w.procs[m.ID]
		if p.dead || p.knows != g.ID || w.away[p.host] != w.away[w.procs[g.Members[0].ID].host] {
			return nil, false
		}
		all = append(all, p)
	}
	return all, true
}

// train starts the next step of every generation that can run one.
func (w *islands) train() {
	for _, g := range w.gens[max(len(w.gens)-8, 0):] { // older generations have a rank that has moved on
		all, ok := w.together(g)
		switch {
		case !ok || g.Done || w.moving[g.ID]:
			continue
		case g.ID > w.synced:
			w.sync(g, all)
		}
		if all[0].state == w.target {
			for i, p := range all {
				if p.finished != g.ID {
					p.finished = g.ID
					w.says(p, Finished{control.Finish{Member: p.member, Rank: i, Generation: g.ID, Step: w.target}})
				}
			}
			continue
		}
		w.moving[g.ID] = true
		w.after(time.Millisecond+w.upTo(500*time.Millisecond), func() { w.step(g) })
	}
}

// sync gives a generation's ranks the newest state that any of them holds, or restarts them from step 0.
func (w *islands) sync(g rendezvous.Generation, all []*islander) {
	w.synced = g.ID
	state, holds := 0, false
	for _, p := range all {
		if p.holds {
			state, holds = max(state, p.state), true
		}
	}
	switch {
	case holds && state != w.done:
		w.fail("generation %d goes on from step %d, and %d were done", g.ID, state, w.done)
	case !holds && g.ID > 1:
		for _, old := range w.gens[:g.ID-1] {
			if _, ok := w.together(old); ok {
				w.fail("generation %d begins anew, and %d may train on", g.ID, old.ID)
			}
		}
		w.note("generation %d begins anew", g.ID)
		w.saw.anew++
		w.lost, w.done = w.lost+w.done, 0
	}
	for _, p := range all {
		p.state, p.holds = state, true
	}
}

// step completes a step that a generation has started.
func (w *islands) step(g rendezvous.Generation) {
	w.moving[g.ID] = false
	if all, ok := w.together(g); ok {
		if g.ID < w.newest {
			w.fail("two worlds: generation %d did a step, and %d had done one before", g.ID, w.newest)
		}
		w.newest = g.ID
		w.done++
		for _, p := range all {
			p.state = w.done
		}
		w.says(all[0], Reported{control.Report{Member: all[0].member, Generation: g.ID, Size: len(all), Step: w.done}})
		if w.away[all[0].host] {
			w.saw.beyond++
		}
	}
	w.train()
}

// cutOff isolates some hosts for a while, unless a partition is already in effect. It isolates all hosts only if
// w.whole is set.
func (w *islands) cutOff() {
	if len(w.away) > 0 || len(w.gens) == 0 {
		return
	}
	order := w.r.Perm(len(w.hosts))
	w.cut++
	this := w.cut
	w.saw.cuts++
	n := 1 + w.r.IntN(len(w.hosts)-1)
	if w.whole && w.r.IntN(2) == 0 {
		n = len(w.hosts)
	}
	for _, i := range order[:n] {
		host := w.hosts[i]
		w.away[host] = true
		w.note("%s is cut off", host)
		w.after(time.Second+w.upTo(2*time.Second), func() { // failure detection
			if w.away[host] && w.cut == this {
				w.tell(HostPaused{Host: w.agents[host], Unreachable: true})
			}
		})
		for _, p := range w.all() {
			if p.host == host {
				w.after(w.job.HostTimeout+leaseAtLeast+w.upTo(control.LeaseWithin-leaseAtLeast), func() { // its lease expires
					if w.away[host] && w.cut == this {
						w.end(p, Ending{Status: 1})
					}
				})
			}
		}
	}
	w.after(w.upTo(40*time.Second), func() {
		hosts := slices.Sorted(maps.Keys(w.away))
		w.note("%v are back", hosts)
		clear(w.away)
		for _, host := range hosts {
			w.after(0, func() { w.tell(HostPaused{Host: w.agents[host], Over: true}) })
			for _, do := range w.held[host] {
				w.after(0, do)
			}
			delete(w.held, host)
		}
		w.train()
	})
}

// rumour wrongly reports a live host as lost.
func (w *islands) rumour() {
	host := w.hosts[w.r.IntN(len(w.hosts))]
	if len(w.gens) > 0 && len(w.away) == 0 && len(w.job.lost) == 0 {
		w.note("%s is said to be lost", host)
		w.saw.rumours++
		w.tell(HostLost{w.agents[host], "it doesn't answer any more"})
	}
}

// recruit offers reachable hosts to the job every half second.
func (w *islands) recruit() {
	r := w.job.Recruits(w.now)
	for _, host := range w.hosts {
		_, gone := w.job.lost[slices.Index(w.job.Sites, host)]
		if r.Slots > 0 && !r.Except[host] && !w.away[host] && gone { // otherwise the job already holds the host's slots
			w.agents[host] += "+" // a new agent each time
			w.saw.returns++
			w.tell(HostUp{host: host, agent: w.agents[host], slots: slotsOfIsland})
			r = w.job.Recruits(w.now)
		}
	}
	w.after(500*time.Millisecond, w.recruit)
}

// death kills a random live process.
func (w *islands) death() {
	alive := slices.DeleteFunc(w.all(), func(p *islander) bool { return p.dead || p.finished > 0 })
	if len(w.gens) > 0 && len(alive) > 0 {
		p := alive[w.r.IntN(len(alive))]
		w.note("%s on %s dies", p.member, p.host)
		w.saw.deaths++
		w.end(p, Ending{Status: 137, Signal: syscall.SIGKILL})
	}
}

// end makes a process exit and reports that to the job.
func (w *islands) end(p *islander, how Ending) {
	if p != nil && !p.dead { // it may never have been started
		p.dead = true
		w.says(p, Exited{p.member, how})
		w.says(p, Drained{Member: p.member})
	}
}

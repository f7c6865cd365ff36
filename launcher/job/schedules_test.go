package job

import (
	"container/heap"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// The number of schedules that TestSchedules runs, and the first seed, which TestIslands also uses.
var (
	schedules = flag.Int("schedules", 2000, "play so many random schedules")
	seedFrom  = flag.Uint64("seed", 0, "the first of them")
)

// TestSchedules runs the real job state machine in simulated time against random schedules of deaths, resizes and
// delays. Simulated processes register, follow generations, run steps together and finish. A seed identifies a
// schedule. To replay a failure, run go test ./launcher/job -run 'TestSchedules$' -schedules 1 -seed 17.
//
// If a dead rank is kept in the next generation, 727 of the first 2,000 schedules fail. If a generation is decided
// but not committed, all fail.
func TestSchedules(t *testing.T) {
	for k := range *schedules {
		seed := *seedFrom + uint64(k)
		if why, log := playSchedule(seed); why != "" {
			t.Run(fmt.Sprint(seed), func(t *testing.T) {
				t.Errorf("%s; again: go test ./launcher/job -run 'TestSchedules$' -schedules 1 -seed %d\n  %s", why, seed, strings.Join(log, "\n  "))
			})
		}
	}
}

// theater simulates a job and its processes.
type theater struct {
	r     *rand.Rand
	job   *Job
	now   time.Time
	queue agenda
	seq   int
	log   []string
	wrong string

	procs  map[string]*actor
	gens   []rendezvous.Generation // committed, the newest last
	steps  int                     // completed steps
	target int
	moving bool // a step is in progress
	deaths int  // maximum number of deaths
}

// actor is a simulated process.
type actor struct {
	member     string
	registered bool
	knows      uint64 // the newest generation that it knows
	finished   uint64
	dead       bool
	free       time.Time // earliest arrival of its next message, to preserve order
}

// agenda is a priority queue of scheduled events, earliest first.
type agenda []entry

type entry struct {
	at  time.Time
	seq int
	do  func()
}

func (a agenda) Len() int { return len(a) }
func (a agenda) Less(i, j int) bool {
	return a[i].at.Before(a[j].at) || a[i].at.Equal(a[j].at) && a[i].seq < a[j].seq
}
func (a agenda) Swap(i, j int) { a[i], a[j] = a[j], a[i] }
func (a *agenda) Push(x any)   { *a = append(*a, x.(entry)) }
func (a *agenda) Pop() any {
	last := (*a)[len(*a)-1]
	*a = (*a)[:len(*a)-1]
	return last
}

const restartsAllowed = 10

// playSchedule runs one schedule to completion. It returns the first violation, or "", and the log.
func playSchedule(seed uint64) (wrong string, log []string) {
	w := &theater{r: rand.New(rand.NewPCG(seed, 1)), now: time.Unix(1000, 0), procs: map[string]*actor{}}
	np, spares := 1+w.r.IntN(5), w.r.IntN(3)
	w.target, w.deaths = 1+w.r.IntN(40), w.r.IntN(7)
	w.note("%d ranks, %d spares, %d steps, up to %d deaths", np, spares, w.target, w.deaths)
	w.job = New(Rules{
		Job: "7f3a", Host: "h", NP: np, Spares: spares, Restarts: restartsAllowed, Source: true, StartTimeout: time.Minute, Grace: 5 * time.Second,
	}, w.now)
	spaceReviews(w.job, seed)
	w.act(w.job.Begin(w.now))
	for range w.r.IntN(3) {
		to := 1 + w.r.IntN(6)
		w.after(w.r.IntN(2000), func() {
			if w.job.MayResize(to) == nil {
				w.note("resize to %d", to)
				w.tell(ResizeAsked{to, "ann"})
			}
		})
	}
	for range w.deaths {
		w.after(w.r.IntN(2000), w.death)
	}
	for end := w.now.Add(10 * time.Minute); w.job.phase != over && w.wrong == ""; {
		due := w.job.Deadline()
		switch {
		case len(w.queue) > 0 && (due.IsZero() || !w.queue[0].at.After(due)):
			e := heap.Pop(&w.queue).(entry)
			w.now = e.at
			e.do()
		case !due.IsZero():
			w.now = due
			w.tell(Tick{})
		default:
			w.fail("the job waits for ever in phase %d", w.job.phase)
		}
		if w.now.After(end) {
			w.fail("the job has not ended after 10 minutes")
		}
	}
	if v := w.job.Verdict(w.now); w.wrong == "" && (!v.OK || v.Steps != w.target) {
		w.fail("verdict %+v (%v), want %d steps", v, v.Cause, w.target)
	}
	return w.wrong, w.log
}

func (w *theater) note(format string, args ...any) {
	w.log = append(w.log, fmt.Sprintf("%8.3f s  ", w.now.Sub(time.Unix(1000, 0)).Seconds())+fmt.Sprintf(format, args...))
}

func (w *theater) fail(format string, args ...any) {
	if w.wrong == "" {
		w.wrong = fmt.Sprintf(format, args...)
	}
}

func (w *theater) after(ms int, do func()) {
	w.seq++
	heap.Push(&w.queue, entry{w.now.Add(time.Duration(ms) * time.Millisecond), w.seq, do})
}

// says delivers an actor's message after a random delay, preserving order.
func (w *theater) says(a *actor, e Event) {
	at := w.now.Add(time.Duration(w.r.IntN(20)) * time.Millisecond)
	if at.Before(a.free) {
		at = a.free
	}
	a.free = at
	w.seq++
	heap.Push(&w.queue, entry{at, w.seq, func() { w.tell(e) }})
}

func (w *theater) tell(e Event) { w.act(w.job.Handle(e, w.now)) }

func (w *theater) act(acts []Act) {
	for _, a := range acts {
		switch a := a.(type) {
		case Start:
			if w.procs[a.Member] != nil {
				w.fail("%s is started twice", a.Member)
			}
			p := &actor{member: a.Member}
			w.procs[a.Member] = p
			w.after(0, func() { w.tell(Started{a.Member, 4711}) })
			w.after(5+w.r.IntN(100), func() {
				if !p.dead {
					p.registered = true
					w.says(p, Registered{rendezvous.Member{ID: a.Member, Host: "h", Addr: "a:" + a.Member}})
				}
			})
		case Signal:
			w.end(w.procs[a.Member], Ending{Status: 128 + int(a.Signal), Signal: a.Signal})
		case Commit:
			w.commit(a.Next)
		}
	}
}

func (w *theater) commit(g rendezvous.Generation) {
	var ids []string
	for _, m := range g.Members {
		ids = append(ids, m.ID)
		if p := w.procs[m.ID]; p == nil || !p.registered {
			w.fail("generation %d has %s, which has not registered", g.ID, m.ID)
		} else if c := w.job.members[m.ID]; !g.Done && c.exited {
			w.fail("generation %d has %s, which is known to be dead", g.ID, m.ID)
		}
	}
	w.note("generation %d: %s (done: %v)", g.ID, strings.Join(ids, " "), g.Done)
	if last := len(w.gens); g.ID != uint64(last+1) || last > 0 && w.gens[last-1].Done {
		w.fail("generation %d follows %d", g.ID, last)
	}
	slices.Sort(ids)
	if len(slices.Compact(ids)) != len(g.Members) || len(ids) == 0 {
		w.fail("generation %d has the members %v", g.ID, ids)
	}
	w.gens = append(w.gens, g)
	for _, p := range w.procs {
		w.after(1+w.r.IntN(30), func() { w.learn(p, g) })
	}
}

// learn informs a process of a generation.
func (w *theater) learn(p *actor, g rendezvous.Generation) {
	if p.dead || g.ID <= p.knows {
		return
	}
	member := slices.ContainsFunc(g.Members, func(m rendezvous.Member) bool { return m.ID == p.member })
	was := p.knows > 0 && slices.ContainsFunc(w.gens[p.knows-1].Members, func(m rendezvous.Member) bool { return m.ID == p.member })
	p.knows = g.ID
	switch {
	case g.Done, !member && was && g.Planned:
		w.end(p, Ending{})
	case !member && was:
		w.end(p, Ending{Status: 1})
	default:
		w.step()
	}
}

// step starts the next step, or finishes, once all members know of the newest generation.
func (w *theater) step() {
	g := w.gens[len(w.gens)-1]
	all := make([]*actor, len(g.Members))
	for i, m := range g.Members {
		if all[i] = w.procs[m.ID]; all[i].dead || all[i].knows != g.ID {
			return
		}
	}
	if w.steps == w.target {
		for i, p := range all {
			if p.finished != g.ID {
				p.finished = g.ID
				w.says(p, Finished{control.Finish{Member: p.member, Rank: i, Generation: g.ID, Step: w.steps}})
			}
		}
		return
	}
	if w.moving {
		return
	}
	w.moving = true
	w.after(1+w.r.IntN(50), func() {
		w.moving = false
		if now := w.gens[len(w.gens)-1]; now.ID == g.ID && !slices.ContainsFunc(all, func(p *actor) bool { return p.dead || p.knows != g.ID }) {
			w.steps++
			for i, p := range all {
				w.says(p, Reported{control.Report{Member: p.member, Rank: i, Generation: g.ID, Size: len(all), Step: w.steps}})
			}
		}
		w.step()
	})
}

// death kills a random live process if training is in progress.
func (w *theater) death() {
	var alive []*actor
	for _, p := range w.procs {
		if !p.dead && p.finished == 0 {
			alive = append(alive, p)
		}
	}
	if len(w.gens) == 0 || w.steps == w.target || len(alive) == 0 {
		return
	}
	slices.SortFunc(alive, func(a, b *actor) int { return strings.Compare(a.member, b.member) })
	p := alive[w.r.IntN(len(alive))]
	w.note("%s dies", p.member)
	w.end(p, Ending{Status: 137, Signal: syscall.SIGKILL})
}

// end makes a process exit and reports that to the job.
func (w *theater) end(p *actor, how Ending) {
	if p == nil || p.dead {
		return
	}
	p.dead = true
	w.says(p, Exited{p.member, how})
	w.says(p, Drained{Member: p.member})
}

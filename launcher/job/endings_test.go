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

var endingSchedules = flag.Int("endings", 2000, "play so many random schedules that end a job")

// TestEndings ends jobs at random moments in every way, often in several at once, and checks:
//
//  1. While a live rank holds the state, the job does not end without saving it.
//  2. The job never kills the last rank that holds unsaved steps.
//  3. A job that is refused at the start is not restarted and does no step.
//  4. Status 0 means that everything was done, and a verdict says what was not saved.
//
// The job is the real state machine. Its ranks are models of package worker: see modelRank.
func TestEndings(t *testing.T) {
	testsize.Long(t)
	seen := map[string]int{}
	for k := range *endingSchedules {
		seed := *seedFrom + uint64(k)
		if w := playEnding(seed, seen); w.wrong != "" {
			t.Fatalf("%s; again: go test ./launcher/job -run TestEndings -endings 1 -seed %d\n  %s", w.wrong, seed, strings.Join(w.log, "\n  "))
		}
	}
	t.Logf("%d schedules: %v", *endingSchedules, seen)
	for _, what := range append(slices.Collect(maps.Keys(endings)), "status 0", "status 74", "status 75", "emergency checkpoint") {
		if *endingSchedules >= 1000 && seen[what] < *endingSchedules/100 {
			t.Errorf("%q occurred in only %d of %d schedules", what, seen[what], *endingSchedules)
		}
	}
}

// endings are the events that may end a job, or change how it ends.
var endings = map[string]func(w *ending){
	"signal": func(w *ending) { w.signal(1) },
	"repeated signal": func(w *ending) {
		w.signal(2 + w.r.IntN(4))
	},
	"gorun stop": func(w *ending) { w.tell(StopAsked{Signal: syscall.SIGTERM, By: "ann"}) },
	"gorun stop --now": func(w *ending) {
		w.forcedAt = w.now
		w.tell(StopAsked{Signal: syscall.SIGTERM, By: "ann", Now: true})
	},
	"scheduler's deadline": func(w *ending) {
		within := time.Duration(1+w.r.IntN(120)) * time.Second
		if at := w.now.Add(within); w.forcedAt.IsZero() || at.Before(w.forcedAt) {
			w.forcedAt = at
		}
		w.tell(StopAsked{Signal: syscall.SIGTERM, Within: within})
	},
	"signal to a rank": func(w *ending) { w.some(w.hearStop) },
	"death":            func(w *ending) { w.some(func(p *modelRank) { w.exit(p, killed) }) },
	"late replacement": func(w *ending) {
		w.startup = time.Hour
		w.some(func(p *modelRank) { w.exit(p, killed) })
	},
	"lost host": func(w *ending) {
		for _, p := range w.live() {
			p.dead = p.host == "b"
		}
		w.hostGone = true
		w.tell(HostLost{"b", "it is off"})
		w.wake()
	},
	"error in a rank": func(w *ending) { w.some(func(p *modelRank) { p.errs = true }) },
	"error in all ranks": func(w *ending) {
		w.errFrom = w.r.IntN(w.target + 1) // also after the last step
	},
	"long evaluation": func(w *ending) { w.pause = time.Duration(w.r.IntN(300)) * time.Second },
	"hanging rank": func(w *ending) {
		if w.job.phase == stopping && len(w.live()) > 1 && len(w.gens) > 0 && w.hungAt.IsZero() {
			w.some(func(p *modelRank) { p.hangs, w.hungAt = true, w.now })
			w.watch(NewStalls(5 * time.Second))
		}
	},
	"full disk": func(w *ending) { w.full = true },
	"slow disk": func(w *ending) { w.files = 2 + w.r.IntN(30) },
}

// ending is the state of one schedule: a job, its ranks and its checkpoint directory.
type ending struct {
	theater
	ranks map[string]*modelRank
	seen  map[string]int

	refused  bool          // ranks cannot write to the checkpoint directory at all
	startup  time.Duration // time that a process takes to start
	pause    time.Duration // before the next step
	errFrom  int           // the step from which the program fails; -1 for none
	full     bool          // the disk is full
	files    int           // per checkpoint; each but the first takes a minute
	forcedAt time.Time     // from this time the job may kill any rank; zero for never
	ctrlC    int           // number of Ctrl-C presses
	hostGone bool
	hungAt   time.Time // when a rank began to hang; zero if none has

	busy        uint64 // the generation that is running a step or a save
	writing     bool   // a save is in progress
	saved       int
	failedSaves int // failed saves reported to the job
	saveEvents  int // save-failed events
}

func playEnding(seed uint64, seen map[string]int) *ending {
	w := &ending{ranks: map[string]*modelRank{}, seen: seen, errFrom: -1, files: 1, startup: 100 * time.Millisecond}
	w.r, w.now = rand.New(rand.NewPCG(seed, 39)), time.Unix(1000, 0)
	w.target, w.refused = 1+w.r.IntN(60), w.r.IntN(50) == 0
	rules := Rules{
		Job: "7f3a", Host: "a", Sites: []string{"a", "b"}, Capacity: []int{3, 3}, NP: 1 + w.r.IntN(5), Spares: w.r.IntN(2), Restarts: w.r.IntN(3),
		Source: true, Checkpoint: true, StartTimeout: time.Minute, Grace: 5 * time.Second, ElasticTimeout: time.Minute,
	}
	for i := range rules.NP {
		rules.Placed = append(rules.Placed, i%2)
	}
	if w.r.IntN(3) == 0 {
		rules.MinNP, rules.MaxNP = 1+w.r.IntN(rules.NP), rules.NP
	}
	w.note("%+v, %d steps", rules, w.target)
	w.job = New(rules, w.now)
	spaceReviews(w.job, seed)
	w.act(w.job.Begin(w.now))
	names := slices.Sorted(maps.Keys(endings))
	for range w.r.IntN(6) {
		name := names[w.r.IntN(len(names))]
		w.after(w.r.IntN(2500), func() {
			w.note("%s", name)
			seen[name]++
			endings[name](w)
		})
	}
	for end := w.now.Add(24 * time.Hour); w.job.phase != over && w.wrong == ""; {
		switch due := w.job.Deadline(); {
		case w.now.After(end), len(w.queue) == 0 && due.IsZero():
			w.fail("the job does not end, in phase %d", w.job.phase)
		case len(w.queue) > 0 && (due.IsZero() || !w.queue[0].at.After(due)):
			e := heap.Pop(&w.queue).(entry)
			w.now = e.at
			e.do()
		default:
			w.now = due
			w.tell(Tick{})
		}
	}
	w.judge(w.job.Verdict(w.now))
	return w
}

// judge checks the verdict against what has happened.
func (w *ending) judge(v Verdict) {
	w.seen[fmt.Sprint("status ", v.Status)]++
	w.note("status %d: %s", v.Status, v.Line())
	if w.refused && (w.steps > 0 || v.OK) {
		w.fail("a job that was refused has done %d steps, status %d", w.steps, v.Status)
	}
	if v.OK != (v.Status == 0) || v.OK && w.saved != w.target {
		w.fail("status %d with %d of %d steps saved", v.Status, w.saved, w.target)
	}
	if v.OK {
		for _, m := range w.gens[len(w.gens)-1].Members {
			if !w.ranks[m.ID].workDone {
				w.fail("status 0, but %s has not done its work after Run", m.ID)
			}
		}
	}
	if v.Saved != "" && v.Saved != fmt.Sprint("step-", w.saved) && w.forcedAt.IsZero() && !w.hostGone {
		w.fail("the verdict names %s, and the newest checkpoint is of step %d", v.Saved, w.saved)
	}
	if v.Steps > w.saved && (v.Unsaved == "" || !strings.Contains(v.Line(), v.Unsaved)) {
		w.fail("%d of %d steps are saved, and the verdict does not say so", w.saved, v.Steps)
	}
	if v.Stopped() && w.failedSaves > 0 && v.Steps > w.saved && w.forcedAt.IsZero() && v.Status != control.StatusCheckpoint {
		w.fail("status %d for a stop whose checkpoint has failed", v.Status)
	}
	if v.FailedSaves != w.failedSaves || w.saveEvents != w.failedSaves {
		w.fail("%d saves have failed; the verdict has %d, the events %d", w.failedSaves, v.FailedSaves, w.saveEvents)
	}
}

// signal sends gorun the same signal n times. SIGINT is sent at most once per schedule, because repeating Ctrl-C is
// meant to kill the ranks.
func (w *ending) signal(n int) {
	s := []syscall.Signal{syscall.SIGTERM, syscall.SIGHUP, syscall.SIGINT}[w.r.IntN(3)]
	if s == syscall.SIGINT {
		n = min(n, 1-w.ctrlC)
		w.ctrlC += n
	}
	for i := range n {
		w.after(i*w.r.IntN(3000), func() { w.tell(StopAsked{Signal: s}) })
	}
}

func (w *ending) tell(e Event) {
	if s, ok := e.(Saved); ok && s.Saved.Error != "" {
		w.failedSaves++
	}
	acts := w.job.Handle(e, w.now)
	for _, told := range w.job.Story(e, acts) {
		if told.Event == control.EventSaveFailed {
			w.saveEvents++
		}
	}
	w.act(acts)
}

func (w *ending) act(acts []Act) {
	for _, a := range acts {
		switch a := a.(type) {
		case Start:
			if w.refused && len(w.gens) > 0 && w.job.cause != nil {
				w.fail("%s is started in a job that was refused", a.Member)
			}
			w.start(a)
		case Signal:
			w.deliver(w.ranks[a.Member], a.Signal)
		case Command:
			for _, p := range w.live() {
				w.after(w.r.IntN(20), func() {
					if p.registered {
						w.hearStop(p)
					}
				})
			}
		case Commit:
			w.gens = append(w.gens, a.Next)
			w.note("generation %d: %s", a.Next.ID, a.Next.Why)
			if a.Next.Emergency {
				w.seen["emergency checkpoint"]++
			}
			for _, p := range w.live() {
				w.after(w.r.IntN(20), func() { w.learn(p, a.Next) })
			}
		case Note:
			w.note("gorun: %s", a.Line)
		}
	}
}

// deliver delivers a signal from the job to a rank. SIGTERM kills a program that does not use worker.Main.
func (w *ending) deliver(p *modelRank, s syscall.Signal) {
	if p.dead {
		return
	}
	if forced := !w.forcedAt.IsZero() && !w.now.Before(w.forcedAt); !forced && !p.hangs && w.lastHolder(p) {
		w.fail("%s gets %v, and alone holds step %d; step %d is saved", p.member, s, p.step, w.saved)
	}
	w.exit(p, Ending{Status: 128 + int(s), Signal: s})
}

// lastHolder reports whether p holds steps that could be saved, and that would be lost with it.
func (w *ending) lastHolder(p *modelRank) bool {
	return p.step > w.saved && p.covered != p.step && !slices.ContainsFunc(w.live(), func(o *modelRank) bool { return o != p && !o.hangs && o.step >= p.step })
}

// live returns the running ranks in a fixed order.
func (w *ending) live() (all []*modelRank) {
	for _, member := range slices.Sorted(maps.Keys(w.ranks)) {
		if p := w.ranks[member]; !p.dead {
			all = append(all, p)
		}
	}
	return all
}

// some calls do for a random running rank.
func (w *ending) some(do func(*modelRank)) {
	if all := w.live(); len(all) > 0 {
		do(all[w.r.IntN(len(all))])
	}
}

func has(g rendezvous.Generation, p *modelRank) bool {
	_, ok := g.Rank(p.member)
	return ok
}

package job

import (
	"fmt"
	"math/bits"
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

// TestPauses runs the real Job and Stalls in simulated time against random schedules of ranks and hosts that pause,
// ranks that stay in their own code and ranks that die together. The state is replicated, split by mesh coordinate
// or sharded, and the simulation tracks independently which rank holds which part. It checks that
//
//   - the job destroys the only copy of some state only after a long wait and one warning,
//   - a rank or host whose state is replicated elsewhere is replaced soon,
//   - one event costs at most one restart, and
//   - the job finishes.
func TestPauses(t *testing.T) {
	testsize.Long(t)
	var awaited, expired, replaced int
	n := max(*schedules/4, 1)
	for k := range n {
		seed := *seedFrom + uint64(k)
		w := playPauses(seed)
		if w.wrong != "" {
			t.Fatalf("%s; again: go test ./launcher/job -run 'TestPauses$' -schedules 1 -seed %d\n  %s", w.wrong, seed, strings.Join(w.log, "\n  "))
		}
		awaited, expired, replaced = awaited+w.awaited, expired+w.expired, replaced+w.replaced
	}
	if n >= 100 && (awaited < n/4 || expired < n/20 || replaced < n/4) {
		t.Errorf("the schedules prove little: %d waits, %d of them in vain, %d replacements", awaited, expired, replaced)
	}
}

const (
	simStall = 4 * time.Second
	simTick  = simStall / 8
	simLong  = control.StallOnlyCopy * simStall
)

// simRank is a process in a pauseWorld.
type simRank struct {
	member, host string
	registered   bool
	dead         bool
	generation   uint64    // the generation that it has joined
	pieces       uint      // a bit for each piece of the state that it holds
	busy         bool      // it is blocked in its own code but sends heartbeats
	from, until  time.Time // the period in which it is blocked
}

// pauseWorld is a job with its ranks and hosts.
type pauseWorld struct {
	r      *rand.Rand
	job    *Job
	stalls *Stalls
	now    time.Time
	log    []string
	wrong  string

	pieces int                 // number of pieces of the state
	layout func(rank int) uint // the pieces that a rank gets
	ranks  []*simRank
	hosts  map[string]time.Time // end of the pause, by paused host
	paused time.Time            // start of the pause
	gen    rendezvous.Generation
	steps  int
	moved  time.Time      // time of the last step
	said   map[string]int // warnings about waiting during this event, by subject

	awaited, expired, replaced int
}

// newPauseWorld returns a random job that has begun to train.
func newPauseWorld(seed uint64, hostTimeout time.Duration) *pauseWorld {
	w := &pauseWorld{r: rand.New(rand.NewPCG(seed, 17)), now: time.Unix(1000, 0), stalls: NewStalls(simStall), hosts: map[string]time.Time{}, said: map[string]int{}}
	np := 2 + w.r.IntN(5)
	switch w.r.IntN(3) {
	case 0: // replicas
		w.pieces, w.layout = 1, func(int) uint { return 1 }
	case 1: // model parallelism, with or without data-parallel peers
		w.pieces = 2 + w.r.IntN(np-1)
		w.layout = func(rank int) uint { return 1 << (rank % w.pieces) }
	default: // shards with a second copy
		w.pieces, w.layout = np, func(rank int) uint { return 1<<rank | 1<<((rank+1)%np) }
	}
	placed := make([]int, np)
	for i := range placed {
		placed[i] = w.r.IntN(3)
	}
	w.note("%d ranks on hosts %v, %d pieces", np, placed, w.pieces)
	w.job = New(Rules{
		Job: "7f3a", Host: "a", Sites: []string{"a", "b", "c"}, Placed: placed, Capacity: []int{0, 0, 0}, NP: np, Restarts: 3, Source: true,
		StartTimeout: 2 * simLong, Grace: 5 * time.Second, Stall: simStall, HostStall: simStall * time.Duration(w.r.IntN(2)),
		HostTimeout: hostTimeout,
	}, w.now)
	spaceReviews(w.job, seed)
	w.act(w.job.Begin(w.now))
	w.train()
	return w
}

func playPauses(seed uint64) *pauseWorld {
	w := newPauseWorld(seed, 0)
	for i := 0; i < 3 && w.wrong == ""; i++ {
		restarts, began := w.job.restarts+w.job.forgiven, w.now
		clear(w.said)
		soon := w.event()
		w.train()
		if n := w.job.restarts + w.job.forgiven - restarts; n > 1 {
			w.fail("one event has cost %d restarts", n)
		}
		if took := w.now.Sub(began); soon && took > 12*simStall {
			w.fail("others had the state, and training paused for %v", took)
		}
	}
	w.finish()
	return w
}

// finish ends training, and checks that the job succeeds.
func (w *pauseWorld) finish() {
	for _, m := range w.gen.Members {
		w.tell(Finished{control.Finish{Member: m.ID, Generation: w.gen.ID, Step: w.steps}})
	}
	w.review() // ranks exit only when they see the final generation
	for _, p := range w.ranks {
		w.end(p, well)
	}
	w.review()
	if v := w.job.Verdict(w.now); !w.job.Ended() || !v.OK {
		w.fail("the job has not finished: %v", v.Cause)
	}
}

// review lets time pass until a postponed review has taken place.
func (w *pauseWorld) review() {
	if due := w.job.reviews.due; !due.IsZero() {
		w.now = due
		w.tell(Tick{})
	}
}

func (w *pauseWorld) note(format string, args ...any) {
	w.log = append(w.log, fmt.Sprintf("%7.1f s  ", w.now.Sub(time.Unix(1000, 0)).Seconds())+fmt.Sprintf(format, args...))
}

func (w *pauseWorld) fail(format string, args ...any) {
	if w.wrong == "" {
		w.wrong = fmt.Sprintf(format, args...)
	}
}

// event applies one random fault to several ranks. It reports whether training should continue soon.
func (w *pauseWorld) event() (soon bool) {
	until := w.now.Add([]time.Duration{simTick, 3 * simStall, 30 * simStall, 110 * simStall, 1000 * simStall}[w.r.IntN(5)])
	live := slices.DeleteFunc(slices.Clone(w.ranks), func(p *simRank) bool { return p.dead })
	w.r.Shuffle(len(live), func(i, k int) { live[i], live[k] = live[k], live[i] })
	hit, kind := live[:1+w.r.IntN(len(live)-1)], w.r.IntN(5)
	switch kind {
	case 0: // ranks die, possibly all
		for _, p := range live[:len(hit)+w.r.IntN(2)] {
			w.note("%s dies", p.member)
			w.end(p, killed)
		}
		return true
	case 1: // hosts pause, but never the launcher's
		hosts := [][]string{{"b"}, {"c"}, {"b", "c"}}[w.r.IntN(3)]
		hit = slices.DeleteFunc(live, func(p *simRank) bool { return !slices.Contains(hosts, p.host) })
		for _, host := range hosts {
			if len(hit) > 0 && w.job.Uses(host) {
				w.hosts[host], w.paused = until, w.now
			}
		}
	case 2: // a rank stays in its own code
		hit = hit[:1]
	case 3: // ranks pause, and another dies
		w.note("%s dies", live[len(hit)].member)
		w.end(live[len(hit)], killed)
	}
	for _, p := range hit {
		w.note("%s on %s is held up for %v (kind %d)", p.member, p.host, until.Sub(w.now), kind)
		p.from, p.until, p.busy = w.now, until, kind == 2
	}
	return kind != 2 && w.whole(hit...)
}

// whole reports whether the live ranks other than those given hold all pieces.
func (w *pauseWorld) whole(without ...*simRank) bool {
	var held uint
	for _, p := range w.ranks {
		if !p.dead && !slices.Contains(without, p) {
			held |= p.pieces
		}
	}
	return bits.OnesCount(held) == w.pieces
}

// train lets time pass until three more steps are done.
func (w *pauseWorld) train() {
	for target, end := w.steps+3, w.now.Add(3*simLong); w.steps < target && w.wrong == ""; w.tick() {
		if w.job.cause != nil || w.now.After(end) {
			w.fail("training does not continue: %v", w.job.cause)
		}
	}
}

// tick is one round of gossip, training, heartbeats and decisions.
func (w *pauseWorld) tick() {
	w.now = w.now.Add(simTick)
	for _, host := range w.job.Sites {
		until, paused := w.hosts[host]
		if over := !w.now.Before(until); paused && (over || w.now.Sub(w.paused) == pauseNoticed) {
			w.tell(HostPaused{Host: host, Over: over})
			if over {
				delete(w.hosts, host)
			}
		}
	}
	for _, p := range w.ranks {
		if _, paused := w.hosts[p.host]; !p.dead && !p.registered && !paused {
			p.registered = true
			w.tell(Registered{rendezvous.Member{ID: p.member, Host: p.host, Addr: "a:" + p.member}})
		}
	}
	w.step()
	for _, p := range w.ranks {
		w.heartbeat(p)
	}
	for _, e := range w.stalls.Find(w.job, w.now) {
		w.tell(e)
	}
	if due := w.job.Deadline(); !due.IsZero() && !w.now.Before(due) {
		w.tell(Tick{})
	}
}

func (w *pauseWorld) rank(member string) *simRank {
	return w.ranks[slices.IndexFunc(w.ranks, func(p *simRank) bool { return p.member == member })]
}

// step runs a step if all ranks of the generation can. If one is blocked, a new generation cannot connect.
func (w *pauseWorld) step() {
	if w.gen.ID == 0 {
		return
	}
	var running []*simRank
	for _, m := range w.gen.Members {
		p := w.rank(m.ID)
		if p.dead {
			return
		}
		if !w.now.Before(p.until) {
			running = append(running, p)
		}
	}
	if len(running) < len(w.gen.Members) {
		if len(running) > 0 && running[0].generation < w.gen.ID && w.now.Sub(w.job.since) >= 30*time.Second {
			peer := w.gen.Members[slices.IndexFunc(w.gen.Members, func(m rendezvous.Member) bool { return !slices.Contains(running, w.rank(m.ID)) })]
			w.tell(w.stalls.Explain(Stranded{Stranded: control.Stranded{Member: running[0].member, Generation: w.gen.ID, Peer: peer.ID}}, w.job, w.now))
		}
		return
	}
	w.steps, w.moved = w.steps+1, w.now
	for rank, p := range running {
		p.generation, p.pieces = w.gen.ID, w.layout(rank)
		w.tell(Reported{control.Report{Member: p.member, Generation: w.gen.ID, Step: w.steps}})
	}
}

func (w *pauseWorld) heartbeat(p *simRank) {
	heldUp := w.now.Before(p.until)
	if p.dead || !p.registered || heldUp && !p.busy {
		return
	}
	pulse := control.Pulse{Member: p.member, Generation: w.gen.ID, Doing: control.Waits, ForMS: float64(w.now.Sub(w.moved).Milliseconds())}
	if heldUp {
		pulse.Generation, pulse.Doing = p.generation, control.Works
	}
	for i := range w.pieces {
		n := float64(w.pieces)
		if w.pieces > 1 && p.pieces&(1<<i) != 0 {
			pulse.Shards = new(append(pulse.Held(), control.Shard{From: float64(i) / n, To: float64(i+1) / n}))
		}
	}
	w.stalls.Hear(pulse, w.now)
}

func (w *pauseWorld) tell(e Event) { w.act(w.job.Handle(RecordOf(e, w.now).Event(), w.now)) }

func (w *pauseWorld) act(acts []Act) {
	var victims []*simRank
	for _, a := range acts {
		switch a := a.(type) {
		case Start:
			w.ranks = append(w.ranks, &simRank{member: a.Member, host: a.Place.Host})
		case Signal:
			victims = append(victims, w.rank(a.Member))
		case EndAgent:
			delete(w.hosts, a.Host)
			for _, p := range w.ranks {
				if p.host == a.Host {
					victims = append(victims, p)
				}
			}
		case Commit:
			w.gen = a.Next
		case Note:
			w.note("%s", a.Line)
			subject := fmt.Sprint(a.Rank, a.Host)
			if strings.Contains(a.Line, awaitedNote) {
				w.awaited++
				w.said[subject]++
				if w.said[subject] > 1 {
					w.fail("said twice: %s", a.Line)
				}
			}
		}
	}
	for _, p := range victims {
		w.giveUp(p)
	}
}

// giveUp kills a process at the job's request, and checks that the request was justified.
func (w *pauseWorld) giveUp(p *simRank) {
	switch held := w.now.Sub(p.from); {
	case p.dead:
	case p.pieces != 0 && !w.now.Before(p.until):
		w.fail("%s is given up although it runs", p.member)
	case !w.whole() || w.whole(p):
		w.replaced++
	case held < simLong-simStall || len(w.said) == 0:
		w.fail("%s holds the only copy, and is given up after %v and %d warnings", p.member, held, len(w.said))
	default:
		w.expired++
	}
	w.end(p, Ending{Status: 137, Signal: syscall.SIGKILL})
}

func (w *pauseWorld) end(p *simRank, how Ending) {
	if !p.dead {
		p.dead = true
		w.tell(Exited{p.member, how})
		w.tell(Drained{Member: p.member})
	}
}

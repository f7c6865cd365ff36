package worker

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/collective/transport/inproc"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// simulatedLauncher is the launcher of a simulated job. It receives messages from its ranks with a delay, decides
// on generations with rendezvous.Next, and restarts lost ranks.
type simulatedLauncher struct {
	t       *testing.T
	plan    schedule
	network *inproc.Network
	store   *rendezvous.Memory
	ranks   sync.WaitGroup
	over    chan struct{} // closed when no rank is left and none will be started
	want    []account     // expected state after each step, if that does not depend on the number of ranks

	mu           sync.Mutex
	gen          rendezvous.Generation
	earlier      []rendezvous.Generation
	won          int // the generation in which the job finished
	np           int
	slots        map[int]*simulatedRank // the newest rank in each slot
	incarnations map[string]*simulatedRank
	started      int
	left         int  // ranks that have not exited
	stopping     bool // no further generation is committed, and no rank is started
	ended        bool // over is closed
	book         book
	spots        spots
	rates        map[[2]int]float64
	seen         tallies
	strikes      int // number of calls to strike so far
}

// tallies counts the events in a schedule, so that a test can detect schedules that exercise too little.
type tallies struct {
	generations, planned, lost, fenced, released, stopped, finished int
	// Steps that a rank began again; failed if no rank had applied the step, redone otherwise.
	failed, redone int
	caught         int // survivors that received a step that only other ranks had applied
	torn           int // ranks that exited because they had no state to start from
}

func newSimulatedLauncher(t *testing.T, s schedule) *simulatedLauncher {
	return &simulatedLauncher{
		t: t, plan: s, network: inproc.NewNetwork(), store: rendezvous.NewMemory(), over: make(chan struct{}), np: s.ranks,
		slots: map[int]*simulatedRank{}, incarnations: map[string]*simulatedRank{}, want: undisturbed(s.sampler), book: newBook(),
		spots: spots{}, rates: map[[2]int]float64{},
	}
}

// training reports whether another generation may follow. The caller must hold d.mu, as for most methods below.
func (d *simulatedLauncher) training() bool { return !d.stopping && !d.gen.Done }

// broken reports a violated invariant.
func (d *simulatedLauncher) broken(format string, args ...any) {
	d.t.Errorf("at %v: "+format, append([]any{time.Since(d.plan.began)}, args...)...)
}

// fill starts processes until there are d.np, and releases surplus processes that have no rank.
func (d *simulatedLauncher) fill() {
	if !d.training() {
		return
	}
	active := 0
	for _, s := range d.slots {
		if !s.gone && !s.released {
			active++
		}
	}
	for slot := 0; active < d.np; slot++ {
		if s := d.slots[slot]; s == nil || s.gone || s.released {
			d.start(slot)
			active++
		}
	}
	for _, slot := range slices.Backward(slices.Sorted(maps.Keys(d.slots))) {
		s := d.slots[slot]
		if _, ranked := d.gen.Rank(s.id); active > d.np && d.gen.ID > 0 && !ranked && !s.gone && !s.released {
			s.released = true
			s.kill()
			active--
		}
	}
}

func (d *simulatedLauncher) policy() rendezvous.Policy {
	p := rendezvous.Policy{Min: d.np, Max: d.np}
	switch {
	case d.gen.ID > 0 && d.plan.elastic:
		p.Min, p.Settle = 1, d.plan.settle
	case d.gen.ID > 0 && len(d.gen.Members) < d.np:
		p.Min, p.Settle = len(d.gen.Members), d.plan.settle
	}
	return p
}

// decide runs after every event, and commits a new generation if one is needed.
func (d *simulatedLauncher) decide() {
	d.fill()
	if d.training() {
		var seen []rendezvous.Sighting
		for _, s := range d.incarnations {
			if _, ranked := d.gen.Rank(s.id); !s.registered || s.released || d.slots[s.slot] != s && !ranked {
				continue
			}
			state := rendezvous.Registered
			if s.gone {
				state = rendezvous.Dead
			}
			seen = append(seen, rendezvous.Sighting{Member: s.p.self, By: "launcher", State: state, Since: s.since, Stranded: s.stranded})
		}
		if next, _, ok := rendezvous.Next(d.gen, seen, time.Now(), d.policy()); ok {
			d.commit(next)
		}
	}
	if d.left == 0 && !d.training() && !d.ended {
		d.ended = true
		close(d.over)
	}
}

func (d *simulatedLauncher) commit(next rendezvous.Generation) {
	if err := d.store.Commit(context.Background(), d.gen.ID, next); err != nil {
		d.broken("generation %d: %v", next.ID, err)
		return
	}
	for _, m := range d.gen.Members {
		if _, stays := next.Rank(m.ID); !stays && !d.incarnations[m.ID].gone {
			d.incarnations[m.ID].released = true
		}
	}
	if d.gen.ID > 0 {
		d.earlier = append(d.earlier, d.gen)
	}
	d.gen = next
	d.seen.generations++
	if next.Planned {
		d.seen.planned++
	}
	if next.Done {
		for _, s := range d.incarnations {
			if !s.registered {
				s.kill()
			}
		}
	}
	d.fill()
}

// register, strand and finish handle the messages that ranks send to the launcher.
func (d *simulatedLauncher) register(s *simulatedRank) {
	if s.gone || s.registered || d.stopping {
		return
	}
	s.registered, s.since = true, time.Now()
	d.decide()
}

func (d *simulatedLauncher) strand(s *simulatedRank, l control.Stranded) {
	if s.gone || l.Generation != d.gen.ID || !d.training() {
		return
	}
	s.stranded = l.Generation
	d.decide()
}

func (d *simulatedLauncher) finish(s *simulatedRank, l control.Finish) {
	s.finished = max(s.finished, l.Generation)
	if !d.training() {
		return
	}
	for _, g := range append(d.earlier, d.gen) { // a planned generation may be waiting for a step that never runs
		if !slices.ContainsFunc(g.Members, func(m rendezvous.Member) bool { return d.incarnations[m.ID].finished != g.ID }) {
			d.won = int(g.ID)
			d.commit(rendezvous.Generation{ID: d.gen.ID + 1, Members: g.Members, Done: true})
			d.decide()
			return
		}
	}
}

// exited is called when a rank's process has exited. The launcher learns of it after a delay.
func (d *simulatedLauncher) exited(s *simulatedRank, err error) {
	lapse(s.within("exit", d.plan.letter), nil)
	d.mu.Lock()
	defer d.mu.Unlock()
	if why := s.unexpected(err); why != "" {
		d.broken("rank %s ended with %v, %s", s.id, err, why)
	}
	if !s.gone {
		s.gone, s.since = true, time.Now()
	}
	s.ended = true
	d.left--
	d.decide()
}

// calm waits until the job has recovered from earlier faults. It returns when all expected ranks have applied two
// more steps, or when training is over.
func (d *simulatedLauncher) calm() {
	d.mu.Lock()
	last := 0
	for _, s := range d.incarnations {
		last = max(last, s.applied)
	}
	d.mu.Unlock()
	for {
		d.mu.Lock()
		if d.plan.parts > len(d.gen.Members) {
			d.decide() // the ranks are waiting for new ranks, whose settle time may have passed
		}
		calm := !d.training() || d.left == 0
		if g := d.gen; g.ID > 0 && len(g.Members) == d.np {
			applied := 0
			for _, m := range g.Members {
				if s := d.incarnations[m.ID]; !s.dead && !s.cut && !s.gone && s.appliedIn == g.ID && s.applied >= last+2 {
					applied++
				}
			}
			calm = calm || applied == d.np
		}
		d.mu.Unlock()
		if calm {
			return
		}
		select {
		case <-d.over:
			return
		default:
			lapse(time.Millisecond, d.over)
		}
	}
}

// meddle injects a disturbance.
func (d *simulatedLauncher) meddle(e disturbance) {
	d.mu.Lock()
	defer d.mu.Unlock()
	var s *simulatedRank
	if n := len(d.slots); n > 0 {
		s = d.slots[slices.Sorted(maps.Keys(d.slots))[e.n%n]]
	}
	switch e.what {
	case "kill":
		if !s.dead && !s.gone && d.training() {
			d.seen.lost++
			s.kill()
		}
	case "break":
		s.unplug()
	case "cut":
		if !s.cut && !s.gone && d.training() {
			s.cutOff(e.length)
		}
	case "hang":
		s.hangs = e.length
	case "resize":
		d.np = e.n
		d.decide()
	case "stop":
		d.stop()
	}
}

// stop asks all ranks to stop, and prevents new ranks from starting.
func (d *simulatedLauncher) stop() {
	if !d.training() {
		return
	}
	d.stopping = true
	for _, s := range d.incarnations { // a rank that was presumed dead gets the command once it is reachable
		if !s.dead {
			s.order(control.Command{Stop: true})
		}
	}
	d.decide()
}

// expire fails the test and kills all ranks of a job that has not finished in time.
func (d *simulatedLauncher) expire() {
	d.mu.Lock()
	defer d.mu.Unlock()
	var doing []string
	for _, id := range slices.Sorted(maps.Keys(d.incarnations)) {
		s := d.incarnations[id]
		if !s.ended {
			doing = append(doing, fmt.Sprintf("%s (registered %v, killed %v, cut %v, taken for dead %v, heard of %d)", id, s.registered, s.dead, s.cut, s.taken, s.heard.ID))
		}
	}
	d.broken("the job is not over: generation %d of %d ranks, done %v, stopping %v; incarnations %q", d.gen.ID, len(d.gen.Members), d.gen.Done, d.stopping, doing)
	d.stopping = true
	for _, s := range d.incarnations {
		s.kill()
	}
	d.decide()
}

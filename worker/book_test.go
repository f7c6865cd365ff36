package worker

import (
	"maps"
	"slices"
	"time"
)

// book records the history of a simulated job so far, against which later events are checked.
type book struct {
	steps  *ledger
	begun  map[[2]int]int // (step, generation) -> ranks
	leaves map[uint64]int // generation -> its last allowed step, the first that a rank began while knowing of a planned resize
	stops  map[uint64]int // the same for a stop request
	origin *float32       // initial value of the states that ranks finished with
}

func newBook() book {
	return book{steps: newLedger(), begun: map[[2]int]int{}, leaves: map[uint64]int{}, stops: map[uint64]int{}}
}

// whole checks that a rank's state equals that of an undisturbed run after the given number of steps.
func (d *simulatedLauncher) whole(s *simulatedRank, steps int) {
	want := s.spot.account
	if !d.plan.sampler.ScaleBatch {
		want = d.want[steps]
	}
	got := accountOf(s.state, want)
	want.origin = got.origin
	if got != want {
		d.broken("rank %s after %d steps has %+v, want %+v", s.id, steps, got, want)
	}
}

// enters records that a rank has received the state that its generation starts from.
func (d *simulatedLauncher) enters(s *simulatedRank, session *Session) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if s.dead {
		return
	}
	if anew := d.plan.loses && session.StepsDone() == 0; session.StepsDone() < s.applied && !anew {
		d.broken("rank %s had applied %d steps, and begins generation %d with %d", s.id, s.applied, session.Generation(), session.StepsDone())
	}
	if s.applied > 0 && session.StepsDone() > s.applied {
		d.seen.caught++
	}
	if !d.plan.loses && session.st.incomplete != "" { // the last rank with the state died while sending it
		if s.applied > 0 {
			d.broken("rank %s had applied %d steps, and lacks a part of the state in generation %d", s.id, s.applied, session.Generation())
		}
		return
	}
	if !session.st.cached && session.st.sharded() && !session.parallel.spare() {
		d.broken("rank %s begins generation %d with outdated weights", s.id, session.Generation())
	}
	s.applied = session.StepsDone()
	s.spot = d.spots.enter(s.applied, int(session.Generation()))
	d.whole(s, s.applied)
	if d.plan.raid && d.strikes == 1 {
		d.strike(s)
	}
}

// begins records that a rank begins a step, and checks that no known stop or new generation forbids that step.
func (d *simulatedLauncher) begins(s *simulatedRank, session *Session, step Step) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if s.dead {
		return
	}
	g, now := session.Generation(), time.Now()
	key := [2]int{step.Number, int(g)}
	d.book.begun[key]++
	if d.book.begun[key] > session.Size() {
		d.broken("step %d was begun by %d ranks in generation %d of %d", step.Number, d.book.begun[key], g, session.Size())
	}
	if session.Role().Part == 0 {
		d.book.steps.tried[key] = append(d.book.steps.tried[key], step.Samples...)
	}
	if d.book.steps.applied[step.Number] > 0 {
		d.seen.redone++
	} else if d.book.begun[[2]int{step.Number, int(g) - 1}] > 0 {
		d.seen.failed++
	}
	after := func(known map[uint64]int, what string) {
		if last, ok := known[g]; ok && step.Number > last {
			d.broken("rank %s begins step %d in generation %d: %s was known before step %d", s.id, step.Number, g, what, last)
		}
	}
	after(d.book.leaves, "its planned end")
	after(d.book.stops, "a stop")
	knows := func(known map[uint64]int) {
		if _, ok := known[g]; !ok {
			known[g] = step.Number
		}
	}
	if s.heard.ID > g && s.heardAt.Before(now) {
		if !s.heard.Planned || s.heard.ID != g+1 {
			d.broken("rank %s begins step %d in generation %d, and has heard of %d", s.id, step.Number, g, s.heard.ID)
		}
		knows(d.book.leaves)
	}
	if !s.toldAt.IsZero() && s.toldAt.Before(now) {
		knows(d.book.stops)
	}
}

// applies records that a rank has applied a step.
func (d *simulatedLauncher) applies(s *simulatedRank, session *Session, step Step) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if s.dead {
		return
	}
	key := [2]int{step.Number, int(session.Generation())}
	if d.book.begun[key] != session.Size() {
		d.broken("rank %s has applied step %d, which %d of %d ranks had begun", s.id, step.Number, d.book.begun[key], session.Size())
	}
	d.book.steps.applied[step.Number] = max(d.book.steps.applied[step.Number], key[1])
	s.applied, s.appliedIn = step.Number+1, session.Generation()
	if s.appliedIn == d.gen.ID {
		d.earlier = nil // the ranks have left the earlier generation, so finishing there does not end the job
	}
	s.spot = d.spots.apply(d.plan.sampler, step.Number, key[1], session.replicas())
	if s.updates() {
		took := *s.notes.rate
		if rate, ok := d.rates[key]; ok && rate != took {
			d.broken("rank %s took step %d at the rate %g, another at %g", s.id, step.Number, took, rate)
		}
		d.rates[key] = took
	}
	d.whole(s, s.applied)
	if s.applied == d.plan.ambush && d.strikes == 0 {
		d.strike(s)
	}
}

// commits records that a rank with a sharded optimizer is about to apply a step. An ambush must strike here, because
// Train returns only after all ranks have published their weights.
func (d *simulatedLauncher) commits(s *simulatedRank, step int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !s.dead && step+1 == d.plan.ambush && d.strikes == 0 {
		d.book.steps.applied[step] = int(s.p.gen.Load())
		d.strike(s)
	}
}

// strike kills s or another rank. It also kills the other ranks on the victim's host, unless that host has more
// than half of all ranks.
func (d *simulatedLauncher) strike(s *simulatedRank) {
	d.strikes++
	victims := []*simulatedRank{s}
	for _, slot := range slices.Sorted(maps.Keys(d.slots)) {
		if d.slots[slot] != s {
			victims = append(victims, d.slots[slot])
		}
	}
	victim := victims[d.plan.seed/2%uint64(len(victims))]
	beside := slices.DeleteFunc(slices.Clone(victims), func(o *simulatedRank) bool { return o.p.self.Host != victim.p.self.Host })
	if 2*len(beside) > len(victims) {
		beside = []*simulatedRank{victim}
	}
	for _, o := range beside {
		d.seen.lost++
		o.kill()
	}
}

// finishes checks a rank's final state.
func (d *simulatedLauncher) finishes(s *simulatedRank) {
	d.seen.finished++
	d.whole(s, s.applied)
	if p := d.plan.sampler; p.ScaleBatch && s.spot.epoch != p.Epochs || !p.ScaleBatch && s.applied != len(d.want)-1 {
		d.broken("rank %s has finished after %d steps", s.id, s.applied)
	}
	origin := accountOf(s.state, account{}).origin
	if origin == 0 {
		return
	}
	if d.book.origin == nil {
		d.book.origin = &origin
	}
	if origin != *d.book.origin {
		d.broken("rank %s began with %g, another with %g", s.id, origin, *d.book.origin)
	}
}

// close checks the invariants of the whole run.
func (d *simulatedLauncher) close() {
	if d.gen.Done && !d.t.Failed() {
		d.book.steps.upTo(d.won)
		d.book.steps.check(d.t, d.plan.sampler)
	}
	if d.gen.ID != uint64(d.seen.generations) {
		d.broken("%d generations were committed, the newest is %d", d.seen.generations, d.gen.ID)
	}
}

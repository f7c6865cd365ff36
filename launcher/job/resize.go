package job

import (
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/launcher/words"
)

// growSettle is how long ranks that make the job bigger wait for each other, so that they
// cost the others one generation and not one each.
const growSettle = 500 * time.Millisecond

// MayResize says why the job can't have another number of ranks, nil if it can.
func (j *Job) MayResize(np int) error {
	total, known := 0, true
	for site, n := range j.Capacity {
		if j.usable(site) {
			total += n
			known = known && n > 0
		}
	}
	switch {
	case np < 1:
		return fmt.Errorf("%d ranks: want at least 1", np)
	case j.phase != training:
		return errEnding
	case j.gen.ID == 0:
		return fmt.Errorf("its ranks have not begun to train, or never call worker.Run: only a job that trains can be resized")
	case j.fixed():
		return errFixed
	case np < j.least():
		return fmt.Errorf("%s: its model is divided among %d, so want at least as many", words.Plural(np, "rank"), j.least())
	case known && np+j.Spares > total && !j.Oversubscribe && !j.Joins:
		return fmt.Errorf("%s: its hosts have slots for %d: only a job that was started with --oversubscribe may have more", words.Plural(np, "rank"), total-j.Spares)
	}
	return nil
}

// least is how many ranks hold the program's model together; 0 where one does.
func (j *Job) least() (n int) {
	for _, m := range j.gen.Members {
		n = max(n, m.Least)
	}
	return n
}

// needs raises --min-np to the ranks that hold the model. A job that has fewer is refused by its ranks.
func (j *Job) needs(least int) {
	if j.elastic() && j.MinNP < least && least <= j.NP {
		j.note("the model is divided among %d ranks: --min-np is %[1]d instead of %d", least, j.MinNP)
		j.MinNP = least
	}
}

// resize makes the job bigger or smaller, after a step that all of its ranks complete.
func (j *Job) resize(e ResizeAsked, now time.Time) {
	np := e.NP
	if j.elastic() && np == j.top || !j.elastic() && np == j.NP || j.MayResize(np) != nil {
		return
	}
	change := fmt.Sprintf("instead of %d", j.NP)
	if np == j.NP { // and would have more once there are slots
		change = "at most"
	}
	j.note("gorun resize (%s): the job is to have %s %s", e.By, words.Plural(np, "rank"), change)
	j.NP, j.top = np, np
	if j.elastic() {
		j.MinNP = min(j.MinNP, np)
	}
	j.add(min(j.awaited(), j.vacant()), now)
	j.trim()
}

// Lacks is how many slots the job would lack with so many ranks.
func (j *Job) Lacks(np int) int { return max(np+j.Spares-j.room(), 0) }

// awaited is how many candidates are missing.
func (j *Job) awaited() int { return j.NP - j.staying() + j.Spares - len(j.beside()) }

// vacant is how many of them can be started: all, unless hosts may join first.
func (j *Job) vacant() int {
	switch {
	case !j.Joins && !j.drains():
		return unbounded
	case !j.elsewhere(-1):
		return 0
	}
	n, load := 0, j.load()
	for site, slots := range j.Capacity {
		s, known := j.stays[site]
		_, gone := j.lost[site]
		switch {
		case known && !gone && s.draining && s.cramped:
			return unbounded
		case !j.usable(site):
		case slots == 0 || j.Oversubscribe && !j.elastic():
			return unbounded
		default:
			n += max(slots-load[site], 0)
		}
	}
	return n
}

// add starts so many candidates more.
func (j *Job) add(n int, now time.Time) {
	for range n {
		i := slices.IndexFunc(j.slots, func(s slot) bool { return s.retired && s.current.exited && s.current.drained })
		if i < 0 {
			i = len(j.slots)
			j.slots = append(j.slots, slot{retired: true})
		}
		j.slots[i].site = j.refuge()
		j.slots[i].retired = false
		j.start(i, now)
	}
}

// beside is the slots in use that the generation has no rank from.
func (j *Job) beside() []int {
	held := make([]bool, len(j.slots))
	for _, m := range j.gen.Members {
		held[m.Slot] = true
	}
	var all []int
	for i := range j.slots {
		if !held[i] && !j.slots[i].retired {
			all = append(all, i)
		}
	}
	return all
}

// trim gives up slots that nobody will need any more: those in which nobody runs, then the last.
func (j *Job) trim() {
	all := j.beside()
	keep := j.Spares + max(0, j.NP-j.staying())
	for _, m := range j.gen.Members {
		if s := &j.slots[m.Slot]; len(all) > keep && !s.retired && s.current.exited && !s.startAt.IsZero() {
			s.retired, s.startAt = true, time.Time{}
			keep++
		}
	}
	for ; len(all) > keep; all = all[:len(all)-1] {
		s := &j.slots[all[len(all)-1]]
		s.retired, s.startAt, s.current.released = true, time.Time{}, true
		if s.current.alive() {
			j.do(Signal{s.current.member, syscall.SIGTERM})
		}
	}
}

// grows says whether ranks are on their way that make the job bigger.
func (j *Job) grows() bool { return j.gen.ID > 0 && len(j.gen.Members) < j.NP }

// dispensable says whether the job does without a candidate that no rank waits for: a spare,
// or one that was to make the job bigger.
func (j *Job) dispensable(c *candidate) bool {
	if j.gen.ID == 0 || j.phase != training || j.ranked(c) {
		return false
	}
	for _, m := range j.gen.Members {
		if o := j.members[m.ID]; o.exited || o.failure != nil {
			return false
		}
	}
	return true
}

// giveUp goes on without a candidate, and without what it was for.
func (j *Job) giveUp(c *candidate, why string) {
	if c.released {
		return
	}
	what := "a spare"
	switch {
	case j.staying() < len(j.gen.Members):
		what = "in the place of one that is to leave"
		j.recall(fmt.Sprintf("pid %d on %s, which was to take a place, %s", c.pid, c.host, words.Line(why)))
	case j.grows():
		what = fmt.Sprintf("one of %s", words.Plural(j.NP, "rank"))
		j.NP--
		j.top = j.NP
		j.MinNP = min(j.MinNP, j.top)
	default:
		j.Spares--
	}
	j.about(c).warn("pid %d on %s, to be %s, %s: the job goes on without it", c.pid, c.host, what, words.Line(why))
	c.released = true
	j.slots[c.slot].retired, j.slots[c.slot].startAt = true, time.Time{}
	if c.alive() {
		j.do(Signal{c.member, syscall.SIGTERM})
	}
}

// policy is how many ranks there are to be. While a job grows the ranks that it has train.
func (j *Job) policy() rendezvous.Policy {
	p := rendezvous.Policy{Min: j.NP, Max: j.NP}
	if j.elastic() && j.gen.ID > 0 { // fewer train while others are on their way
		p.Min, p.Settle = j.MinNP, growSettle
		return p
	}
	if j.grows() {
		p.Min, p.Settle = len(j.gen.Members), growSettle
	}
	return p
}

// ripens is when a rank that makes the job bigger has waited for others for long enough;
// zero where it isn't one.
func (j *Job) ripens(c *candidate) time.Time {
	if j.phase != training || !j.grows() || !c.registered || c.exited || c.released || j.ranked(c) {
		return time.Time{}
	}
	return c.since.Add(growSettle << min(j.slots[c.slot].failures, 6))
}

// release lets go of who was part of the generation before, lives, and is not part of this
// one. They end by themselves once they hear of it.
func (j *Job) release(before rendezvous.Generation) {
	for _, m := range before.Members {
		c := j.members[m.ID]
		if _, stays := j.gen.Rank(m.ID); stays || !j.gen.Planned {
			continue
		}
		c.released = true
		j.slots[c.slot].retired = true
	}
	j.trim()
}

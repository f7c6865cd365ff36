package job

import (
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/launcher/words"
)

// growSettle is how long new ranks wait for each other, so that they join in one membership change instead of one
// each.
const growSettle = 500 * time.Millisecond

// MayResize returns an error if the job can't be resized to np ranks.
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
		return fmt.Errorf("its ranks have not begun to train, or never call worker.Run: only a job that is training can be resized")
	case j.fixed():
		return errFixed
	case j.keeps:
		return errKept
	case j.sizeFixed:
		return errFixedSize
	case np < j.least():
		return fmt.Errorf("%s: one replica of the model takes %d ranks (Split × Stages): ask for %[2]d or more", words.Plural(np, "rank"), j.least())
	case known && np+j.Spares > total && !j.Oversubscribe && !j.Joins:
		return fmt.Errorf("%s: its hosts have slots for %d: only a job that was started with --oversubscribe may have more",
			words.Plural(np, "rank"), total-j.Spares)
	}
	return nil
}

// least returns the number of ranks that the model is sharded across, or 0 if it isn't sharded.
func (j *Job) least() (n int) {
	for _, m := range j.gen.Members {
		n = max(n, m.Least)
	}
	return n
}

// needs raises an elastic job's minimum size (MinNP) to least, the number of ranks that the model is sharded
// across. It does nothing if the job has fewer ranks than that, because the ranks report that error themselves.
func (j *Job) needs(least int) {
	if j.elastic() && j.MinNP < least && least <= j.NP {
		j.note("the model is sharded across %d ranks: --min-np is %[1]d instead of %d", least, j.MinNP)
		j.MinNP = least
	}
}

// resize grows or shrinks the job at a step boundary.
func (j *Job) resize(e ResizeAsked, now time.Time) {
	np := e.NP
	if j.elastic() && np == j.top || !j.elastic() && np == j.NP || j.MayResize(np) != nil {
		return
	}
	change := fmt.Sprintf("instead of %d", j.NP)
	if np == j.NP { // an elastic job that would otherwise grow further
		change = "at most"
	}
	j.note("gorun resize (%s): the job will have %s %s", e.By, words.Plural(np, "rank"), change)
	j.NP, j.top, j.resized = np, np, true
	if j.elastic() {
		j.MinNP = min(j.MinNP, np)
	}
	j.add(min(j.awaited(), j.vacant()), now)
	j.trim()
}

// Lacks returns how many more slots the job's hosts would need to run np ranks plus the job's spares, or 0 if they
// have enough. Each process takes one slot.
func (j *Job) Lacks(np int) int { return max(np+j.Spares-j.room(), 0) }

// awaited returns how many more worker processes must be started for the job to have NP ranks and all of its
// spares.
func (j *Job) awaited() int { return j.NP - j.staying() + j.Spares - len(j.unrankedSlots()) }

// vacant returns how many more worker processes fit on the job's hosts now. The hosts' slot counts are enforced
// only if new hosts may join or a drain is in progress. Otherwise there is no limit, and vacant returns a very
// large number (unbounded).
func (j *Job) vacant() int {
	switch {
	case !j.Joins && !j.drains():
		return unbounded
	case !j.elsewhere(-1):
		return 0
	}
	n, load := 0, j.load()
	for site, slots := range j.Capacity {
		s, known := j.hostRecords[site]
		_, gone := j.lost[site]
		switch {
		case known && !gone && s.draining && s.overcommitted:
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

// add starts n more worker processes. It reuses entries of j.slots that are no longer in use (retired) before it
// appends new ones.
func (j *Job) add(n int, now time.Time) {
	for range n {
		i := slices.IndexFunc(j.slots, func(s slot) bool { return s.retired && s.current.exited && s.current.drained })
		if i < 0 {
			i = len(j.slots)
			j.slots = append(j.slots, slot{retired: true})
		}
		j.slots[i].site = j.pickHost()
		j.slots[i].retired = false
		j.start(i, now)
	}
}

// unrankedSlots returns the indexes in j.slots of the worker processes that the job wants but that currently have
// no rank, such as spares and processes that are about to join.
func (j *Job) unrankedSlots() []int {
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

// trim reduces the job's worker processes to the number that it needs. It first cancels scheduled restarts of dead
// ranks. It then stops processes that have no rank, starting with the last in j.slots. None of them is replaced.
func (j *Job) trim() {
	all := j.unrankedSlots()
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

// grows reports whether the job is waiting for additional ranks.
func (j *Job) grows() bool { return j.gen.ID > 0 && len(j.gen.Members) < j.NP && !j.keeps }

// dispensable reports whether the job can continue without worker process c, because no rank is waiting for it.
// That applies to spares and to processes that would grow the job.
func (j *Job) dispensable(c *candidate) bool {
	if j.gen.ID == 0 || j.phase != training || j.ranked(c) || j.keeps && len(j.gen.Members) < j.NP {
		return false
	}
	for _, m := range j.gen.Members {
		if o := j.members[m.ID]; o.exited || o.failure != nil {
			return false
		}
	}
	return true
}

// giveUp stops a worker process that the job can do without, and abandons the purpose for which it was started.
// That may be growing the job, replacing a departing rank, or standing by as a spare.
func (j *Job) giveUp(c *candidate, why string) {
	if c.released {
		return
	}
	what := "a spare"
	switch {
	case j.staying() < len(j.gen.Members):
		what = "the replacement for a departing rank"
		j.cancelDrains(fmt.Sprintf("pid %d on %s, started as a replacement, %s", c.pid, c.host, words.Line(why)))
	case j.grows():
		what = fmt.Sprintf("one of %s", words.Plural(j.NP, "rank"))
		j.NP--
		j.top = j.NP
		j.MinNP = min(j.MinNP, j.top)
	default:
		j.Spares--
	}
	j.about(c).warn("pid %d on %s, started as %s, %s: the job continues without it", c.pid, c.host, what, words.Line(why))
	c.released = true
	j.slots[c.slot].retired, j.slots[c.slot].startAt = true, time.Time{}
	if c.alive() {
		j.do(Signal{c.member, syscall.SIGTERM})
	}
}

// policy returns the rendezvous policy, with the minimum and maximum number of ranks, for the next generation.
// While a job grows, its existing ranks keep training.
func (j *Job) policy() rendezvous.Policy {
	p := rendezvous.Policy{Min: j.NP, Max: j.NP, KeepRanks: j.keeps}
	if j.elastic() && j.gen.ID > 0 { // train with fewer ranks while others start
		p.Min, p.Settle = j.MinNP, growSettle
		return p
	}
	if j.grows() {
		p.Min, p.Settle = len(j.gen.Members), growSettle
	}
	return p
}

// settledAt returns the time at which the new worker process c may join the job. Until then the job waits for other
// new processes, so that they all join in one membership change. It returns the zero time unless c was started to
// grow the job and is ready to join.
func (j *Job) settledAt(c *candidate) time.Time {
	if j.phase != training || !j.grows() || !c.registered || c.exited || c.released || j.ranked(c) {
		return time.Time{}
	}
	return c.since.Add(rendezvous.SettleDelay(growSettle, j.slots[c.slot].failures))
}

// release marks the ranks that a planned change, such as a resize or drain, has removed as no longer needed. They
// are the members of the previous generation (before) that the current one leaves out. They exit by themselves when
// they learn of the new generation.
func (j *Job) release(before rendezvous.Generation) {
	stays := j.gen.Ranks()
	for _, m := range before.Members {
		if _, ok := stays[m.ID]; !ok && j.gen.Planned {
			c := j.members[m.ID]
			c.released = true
			j.slots[c.slot].retired = true
		}
	}
	j.trim()
}

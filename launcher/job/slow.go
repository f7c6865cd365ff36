package job

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/words"
)

// A straggler is a rank whose local work (reading samples and computing) takes much longer than its peers', so that
// they wait for it at the end of every step.

const (
	// slowFactor is the slowdown at which a rank is reported as a straggler.
	slowFactor = 2
	// LeastEvict and MostEvict bound the slowdown factor at which a straggler is replaced. Smaller factors are
	// noise.
	LeastEvict = 1.5
	MostEvict  = 1000
	// slowLeast is the minimum local work per step, in milliseconds, for a rank to count as a straggler.
	slowLeast = 1.0
	// A rank must be slow for at least slowSteps steps and for the duration slowFor before it is reported as a
	// straggler.
	slowSteps = 50
	slowFor   = 5 * time.Second
	// paceFrom is the number of step reports needed from each rank before their timings are compared to find
	// stragglers.
	paceFrom = 10
	// PaceEvery is the interval at which to call Paces.Find.
	PaceEvery = time.Second
	// maxEvictions limits how many stragglers a job replaces. If that many replacements don't help, another won't
	// either.
	maxEvictions = 3
	// settleIn is the time during which a new process is not evicted, because it may have much data to read at
	// first.
	settleIn = time.Minute
)

// Paces detects stragglers from the time that each rank spent on local work in its recent steps. It reads no clock
// and is not safe for concurrent use.
type Paces struct {
	evict      float64 // slowdown factor at which a rank is replaced; 0 disables it
	generation uint64  // ranks' shares of a step are only comparable within a generation
	ranks      map[string]*pace
}

// pace holds one rank's recent step timings, for straggler detection.
type pace struct {
	own   [slowSteps]float64 // ring buffer of local work times, in milliseconds
	steps int
	slow  streak // how long it has been slow enough for a warning
	late  streak // how long it has been slow enough to be evicted
}

// A streak tracks how long a rank has been continuously slow, in time and in steps.
type streak struct {
	on    bool
	since time.Time
	from  int // the step at which it began
}

// update records whether the rank is currently slow. It reports whether the rank has been slow continuously, both
// for slowSteps steps and for the duration slowFor.
func (s *streak) update(on bool, steps int, now time.Time) (long bool) {
	if !on || !s.on {
		*s = streak{on, now, steps}
		return false
	}
	return steps-s.from >= slowSteps && now.Sub(s.since) >= slowFor
}

// slowness holds the measurements that identify a straggler.
type slowness struct {
	Member  string  `json:"member"`
	Own     float64 `json:"own"`     // its median local work time per step, in milliseconds
	Typical float64 `json:"typical"` // the median of all ranks' medians
	Steps   int     `json:"steps"`   // number of steps for which it has been slow
	Evict   bool    `json:"evict,omitempty"`
}

// NewPaces returns a straggler detector. evict is the slowdown factor, relative to the median rank, at which a rank
// is replaced. If it is 0, the detector only warns.
func NewPaces(evict float64) *Paces { return &Paces{evict: evict, ranks: map[string]*pace{}} }

// Hear records the time that a rank spent on local work, from its step report. It ignores reports from older
// generations.
func (p *Paces) Hear(r control.Report) {
	if r.Generation > p.generation {
		p.generation = r.Generation
		clear(p.ranks)
	}
	if r.Generation < p.generation {
		return
	}
	one := p.ranks[r.Member]
	if one == nil {
		one = &pace{}
		p.ranks[r.Member] = one
	}
	one.own[one.steps%slowSteps] = r.ComputeMS + r.InputMS + r.OptimizerMS
	one.steps++
}

// median returns the median local work time of the recent steps.
func (p *pace) median() float64 { return lowerMedian(p.own[:min(p.steps, slowSteps)]) }

// lowerMedian returns the median. For an even number of values, it returns the lower of the two middle ones, so
// that in a job with two ranks the slower one is compared with the faster one.
func lowerMedian(of []float64) float64 {
	sorted := slices.Sorted(slices.Values(of))
	return sorted[(len(sorted)-1)/2]
}

// Find returns a Slowed event for each persistent straggler that should be reported or evicted.
func (p *Paces) Find(j *Job, now time.Time) []Event {
	members := j.gen.Members
	if j.phase != training || p.generation != j.gen.ID || len(members) < 2 {
		return nil
	}
	medians := make([]float64, len(members))
	for i, m := range members {
		one := p.ranks[m.ID]
		if one == nil || one.steps < paceFrom {
			return nil
		}
		medians[i] = one.median()
	}
	typical := lowerMedian(medians)
	var found []Event
	for i, m := range members {
		one, own := p.ranks[m.ID], medians[i]
		slow := one.slow.update(own >= slowLeast && own >= slowFactor*typical, one.steps, now)
		late := one.late.update(p.evict > 0 && own >= slowLeast && own >= p.evict*typical, one.steps, now)
		c := j.members[m.ID]
		e := Slowed{slowness{Member: m.ID, Own: own, Typical: typical}}
		switch {
		case late && j.mayEvict(c, now):
			e.Evict, e.Steps = true, one.steps-one.late.from
		case slow && !c.slow:
			e.Steps = one.steps - one.slow.from
		default:
			continue
		}
		found = append(found, e)
	}
	return found
}

// text returns the warning that describes straggler c, in a job with the given number of ranks.
func (s slowness) text(c *candidate, ranks int) string {
	return fmt.Sprintf("rank %d (host %s, pid %d) is %.1f x slower than the median of %s for %s: %s of local work per step instead of %s",
		c.rank, c.host, c.pid, s.Own/max(s.Typical, 0.001),
		words.Plural(ranks, "rank"), words.Plural(s.Steps, "step"), millis(s.Own), millis(s.Typical))
}

func millis(ms float64) string {
	if ms < 10 {
		return fmt.Sprintf("%.1f ms", ms)
	}
	return fmt.Sprintf("%.0f ms", ms)
}

// slow warns about a straggler once, or evicts it.
func (j *Job) slow(e Slowed, now time.Time) {
	c := j.members[e.Member]
	if c == nil || c.exited || c.generation != j.gen.ID || j.phase != training {
		return
	}
	text := e.text(c, len(j.gen.Members))
	if e.Evict {
		if j.mayEvict(c, now) {
			c.slow, c.evicted = true, true
			j.evictions++
			j.about(c).warn("%s: replacing it (%d of %d)", text, j.evictions, maxEvictions)
		}
		return
	}
	if c.slow {
		return
	}
	c.slow = true
	if j.EvictSlow > 0 && j.evictions >= maxEvictions {
		text += fmt.Sprintf(": keeping it, because %s were already replaced", words.Plural(maxEvictions, "rank"))
	}
	j.about(c).warn("%s", text)
}

// mayEvict reports whether a straggler may be replaced now. It may not if the job's membership is about to change
// anyway, if the process has only just started, or if the eviction limit is reached.
func (j *Job) mayEvict(c *candidate, now time.Time) bool {
	if j.EvictSlow == 0 || j.evictions >= maxEvictions || now.Before(c.settles) || j.phase != training || j.suspect != nil || j.grows() || j.drains() {
		return false
	}
	for _, m := range j.gen.Members {
		if o := j.members[m.ID]; o.exited || o.failure != nil || o.stalled != "" {
			return false
		}
	}
	return true
}

// evicts reports whether a live rank is being evicted.
func (j *Job) evicts() bool {
	return slices.ContainsFunc(j.candidates(), func(c *candidate) bool { return c.evicted && !c.exited && !c.released })
}

// shunned reports for each host whether a rank is being evicted from it. Its replacement should then run elsewhere.
func (j *Job) shunned() []bool {
	hosts := make([]bool, len(j.Sites))
	for _, c := range j.candidates() {
		if c.evicted && !c.released {
			hosts[j.slots[c.slot].site] = true
		}
	}
	return hosts
}

// cancelEvictions keeps the ranks that were about to be evicted. It is called when their replacements are
// unavailable.
func (j *Job) cancelEvictions() {
	for _, c := range j.candidates() {
		if c.evicted && !c.exited && !c.released {
			c.evicted, c.settles = false, j.handled.Add(settleIn)
			if c.slow {
				j.about(c).note("rank %d (host %s, pid %d) is kept although it is slow", c.rank, c.host, c.pid)
			}
		}
	}
}

// roomier reports whether host a is better than host b for a new process. room holds each host's free slots, and is
// negative for an oversubscribed host. A host is preferred if it has free slots and none of its ranks is being
// evicted. Otherwise the host with more room is better.
func roomier(room []int, shunned []bool, a, b int) bool {
	free := func(site int) int {
		if room[site] > 0 && !shunned[site] {
			return 1
		}
		return 0
	}
	return cmp.Or(free(a)-free(b), room[a]-room[b]) > 0
}

package rendezvous

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/internal/net/retry"
)

// Next computes the membership of the generation after prev. It is a pure function: it reads no clock, does no I/O,
// and does not depend on the order of seen, the observers' reports (sightings) about each process. A member's slot
// is its position at launch, which a replacement process reuses. The rules are:
//
//   - Survivors keep their order. Newcomers follow them, sorted by slot. With p.KeepRanks, survivors keep their
//     numbers, and newcomers fill the gaps.
//   - A member is removed once any observer reports it as Dead or Leaving, which is final. A member that is only
//     suspected, or has no sightings, stays.
//   - Only Registered members join, at most one per slot. A suspected newcomer waits.
//   - A loss starts a new generation immediately if at least p.Min members are available. Otherwise the job waits,
//     and admits newcomers as soon as there are enough.
//   - A healthy job grows once a newcomer has been registered for p.Settle. That delay doubles with each failure of
//     the slot, so that a flapping rank cannot cause constant reconfiguration. All newcomers whose slots have never
//     failed join at the same time. The job does not grow once a rank has finished.
//   - Ranks in excess of p.Max are not removed together with a loss. They leave in the following change, which is
//     planned, so that the remaining ranks can take over state that only they hold.
//   - If members lost their connections in prev although all of them are alive, the same members start a new
//     generation and reconnect.
//   - The first start, and a restart after all ranks were lost, waits up to p.Settle for p.Max members.
//
// why is a sentence that describes the change. If ok is false, it describes what the job is waiting for, or is
// empty if no change is needed.
func Next(prev Generation, seen []Sighting, now time.Time, p Policy) (next Generation, why string, ok bool) {
	if prev.Done {
		return Generation{}, "", false
	}
	p.Min = max(p.Min, 1)
	p.Max = max(p.Max, p.Min)

	c := change{from: prev, policy: p}
	known := summarize(seen)
	c.sort(known)
	candidates := newcomers(known, c.stay, prev)
	total := len(c.stay) + len(candidates)
	ripe := slices.ContainsFunc(candidates, func(s memberStatus) bool { return s.settled(now, p) })

	switch {
	case total < p.Min:
		return Generation{}, c.waiting(total), false
	case len(c.stay) == 0:
		if total < p.Max && !ripe {
			return Generation{}, fmt.Sprintf("%d ranks are ready; waiting briefly for up to %d", total, p.Max), false
		}
		c.admit(candidates)
	case len(c.stay) < p.Min:
		c.admit(candidates)
	case c.loses() || c.stranded != nil || ripe && !c.finished:
		candidates = slices.DeleteFunc(candidates, func(s memberStatus) bool { return s.failures > 0 && !s.settled(now, p) })
		c.admit(candidates)
	}
	if !c.loses() && len(c.join) == 0 && c.stranded == nil {
		return Generation{}, "", false
	}
	c.number()
	why = c.why()
	planned := len(c.stay) > 0 && len(c.died) == 0 && c.stranded == nil
	return Generation{ID: prev.ID + 1, Members: c.members, Why: why, Planned: planned}, why, true
}

// A change is the transition from one generation to the next.
type change struct {
	from   Generation
	policy Policy

	died, left, released []int    // ranks in from
	stranded             []int    // ranks in from that stay but need new connections
	stay                 []Member // in the order of from
	join                 []Member
	members              []Member // stay and join, by their rank in the next generation
	finished             bool     // a member of stay has finished
}

// sort classifies each member of the previous generation as dead, leaving, released because the job has too many
// ranks, or staying, and records the result in c. known maps member IDs to their status.
func (c *change) sort(known map[string]memberStatus) {
	broken := slices.ContainsFunc(c.from.Members, func(m Member) bool {
		s := known[m.ID]
		return s.state == Dead || s.stranded == c.from.ID && c.from.ID > 0
	})
	for r, m := range c.from.Members {
		s, seen := known[m.ID]
		switch {
		case seen && s.state == Dead:
			c.died = append(c.died, r)
		case seen && s.state == Leaving:
			c.left = append(c.left, r)
		case len(c.stay) >= c.policy.Max && !broken:
			c.released = append(c.released, r)
		default:
			c.stay = append(c.stay, m)
			c.finished = c.finished || seen && s.state == Finished
			if seen && s.stranded == c.from.ID && c.from.ID > 0 {
				c.stranded = append(c.stranded, r)
			}
		}
	}
}

func (c *change) loses() bool { return len(c.stay) < len(c.from.Members) }

// admit adds new members from candidates to the next generation, until it has the policy's maximum number of ranks.
func (c *change) admit(candidates []memberStatus) {
	for _, s := range candidates[:min(len(candidates), max(c.policy.Max-len(c.stay), 0))] {
		c.join = append(c.join, s.member)
	}
}

// number assigns the ranks of the next generation. If ranks keep their numbers, a newcomer preferably replaces the
// rank that had its slot, and otherwise one on its host, so that the placement changes as little as possible.
func (c *change) number() {
	c.members = slices.Concat(c.stay, c.join)
	if !c.policy.KeepRanks || len(c.members) != len(c.from.Members) {
		return
	}
	c.members = slices.Clone(c.from.Members)
	gaps, waiting := slices.Concat(c.died, c.left, c.released), slices.Clone(c.join)
	for _, fits := range []func(lost, m Member) bool{
		func(lost, m Member) bool { return m.Slot == lost.Slot },
		func(lost, m Member) bool { return m.Host == lost.Host },
		func(_, _ Member) bool { return true },
	} {
		var open []int
		for _, r := range gaps {
			i := slices.IndexFunc(waiting, func(m Member) bool { return fits(c.from.Members[r], m) })
			if i < 0 {
				open = append(open, r)
				continue
			}
			c.members[r] = waiting[i]
			waiting = slices.Delete(waiting, i, i+1)
		}
		gaps = open
	}
}

// memberStatus is the state of one member, merged from all observers' reports.
type memberStatus struct {
	member   Member
	state    State
	since    time.Time // time of the newest registration
	failures int
	stranded uint64
}

// settled reports whether a newcomer has been registered long enough to justify interrupting the job.
func (s memberStatus) settled(now time.Time, p Policy) bool {
	return now.Sub(s.since) >= SettleDelay(p.Settle, s.failures)
}

// SettleDelay returns how long a new process must wait before it joins a healthy job. failures is the number of
// earlier failures in the same slot, that is, the same position at launch. The delay starts at settle and doubles
// with each failure, up to 64 times settle.
func SettleDelay(settle time.Duration, failures int) time.Duration {
	return retry.Backoff{First: settle, Max: 64 * settle}.Delay(failures + 1)
}

// newcomers returns the members that could join, in the order of admission.
func newcomers(known map[string]memberStatus, stay []Member, prev Generation) []memberStatus {
	was := make(map[string]bool, len(prev.Members))
	for _, m := range prev.Members {
		was[m.ID] = true
	}
	// Each slot has one rank. A current holder keeps its slot, and otherwise the earliest registration wins.
	held := make(map[int]bool, len(stay))
	for _, m := range stay {
		held[m.Slot] = true
	}
	first := make(map[int]memberStatus)
	for _, s := range known {
		if was[s.member.ID] || s.state != Registered || held[s.member.Slot] {
			continue
		}
		other, taken := first[s.member.Slot]
		if !taken || cmp.Or(s.since.Compare(other.since), cmp.Compare(s.member.ID, other.member.ID)) < 0 {
			first[s.member.Slot] = s
		}
	}
	all := make([]memberStatus, 0, len(first))
	for _, s := range first {
		all = append(all, s)
	}
	slices.SortFunc(all, func(a, b memberStatus) int { return cmp.Compare(a.member.Slot, b.member.Slot) })
	return all
}

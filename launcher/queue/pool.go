package queue

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// A pool is the set of hosts that match some labels, with each user's current and past usage of them. Usage is
// tracked per pool so that heavy use of one kind of host, such as those without GPUs, does not delay a user's jobs
// on another kind.
//
// Past usage counts because a user holds no slots at the moment when a cluster-wide job ends. Without it, a user
// who queued a hundred such jobs would run them all before the next user's first.
type pool struct {
	hosts       map[string]bool
	slots, free int
	users       map[string]float64 // slots per user: held now, plus average past usage, plus tickets earlier in the queue
}

func newPool(labels []string, all []Host, holds []Hold, uses []Use) *pool {
	p := &pool{hosts: map[string]bool{}, users: map[string]float64{}}
	for _, h := range all {
		if Has(h.Labels, labels) {
			p.hosts[h.Name] = true
			p.slots, p.free = p.slots+h.Slots, p.free+h.Free
		}
	}
	for _, h := range holds {
		if p.hosts[h.Host] {
			p.users[h.User] += float64(h.Slots) + h.Use().average()
		}
	}
	for _, u := range uses {
		if p.hosts[u.Host] {
			p.users[u.User] += u.average()
		}
	}
	return p
}

// average converts the decayed slot time in u to the number of slots that, held continuously, would produce it.
func (u Use) average() float64 { return u.Time.Hours() / decayTime.Hours() }

// overlaps reports whether two pools have a host in common.
func (p *pool) overlaps(other *pool) bool {
	for name := range p.hosts {
		if other.hosts[name] {
			return true
		}
	}
	return false
}

// An entry pairs a queued job's request for slots with the pool of hosts that match its labels.
type entry struct {
	Ticket
	of *pool
}

type pools []*pool

// enter pairs each queued job with the pool of hosts that match its labels. It also returns the distinct pools.
func enter(all []Host, holds []Hold, uses []Use, tickets []Ticket) (entries []entry, every pools) {
	known := map[string]*pool{}
	for _, t := range tickets {
		name := strings.Join(t.On, ",") // labels cannot contain commas
		if known[name] == nil {
			known[name] = newPool(t.On, all, holds, uses)
			every = append(every, known[name])
		}
		entries = append(entries, entry{t, known[name]})
	}
	return entries, every
}

// add charges a queued job's requested slots to its user, in the job's pool of hosts and in every pool that
// overlaps it. That moves the user's next job back in the queue, so that users take turns.
func (all pools) add(e entry) {
	for _, p := range all {
		if p == e.of || p.overlaps(e.of) {
			p.users[e.User] += float64(e.Slots)
		}
	}
}

// compare returns a negative number if e is ahead of o in the queue. Wait times are truncated to whole seconds,
// because all clients must compute the same order from snapshots taken milliseconds apart.
func (e entry) compare(o entry) int {
	return cmp.Or(
		cmp.Compare(e.of.users[e.User], o.of.users[o.User]),
		cmp.Compare(o.Waited.Truncate(time.Second), e.Waited.Truncate(time.Second)),
		cmp.Compare(e.ID, o.ID),
	)
}

// Has reports whether labels contains every NAME=VALUE pair in wanted.
func Has(labels map[string]string, wanted []string) bool {
	return !slices.ContainsFunc(wanted, func(l string) bool {
		name, value, _ := strings.Cut(l, "=")
		own, has := labels[name]
		return !has || own != value
	})
}

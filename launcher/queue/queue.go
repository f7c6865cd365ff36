// Package queue decides whose turn it is, where several people want the slots of one cluster.
//
// Everybody who waits asks all hosts for the same lists and decides alike, so that no server
// keeps the order. Lists that were read at different moments may differ: then two take
// themselves for the next, and the host, which gives no slot twice, refuses one of them.
package queue

import (
	"math"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/launcher/hosts"
)

// A Host is one whose slots may be had.
type Host struct {
	Name   string
	Slots  int // 0 for one that takes no jobs now, as Free is
	Free   int
	Labels map[string]string
}

// A Hold is slots of one host that a job has.
type Hold struct {
	User  string        `json:"user"` // "" where its gorun doesn't tell
	Job   string        `json:"job"`
	Slots int           `json:"slots"`
	For   time.Duration `json:"for_ns"` // since it has the first of them
	Host  string        `json:"-"`
}

// A Use is what jobs of a user that have ended had of a host.
type Use struct {
	User string        `json:"user"`
	Time time.Duration `json:"slot_ns"` // of a slot; the longer ago, the less of it counts
	Host string        `json:"-"`
}

// memory is how long use counts: a day later a third of it does.
const memory = 24 * time.Hour

// Fade is what is left of use after some time.
func (u Use) Fade(after time.Duration) Use {
	u.Time = time.Duration(float64(u.Time) * math.Exp(-float64(after)/float64(memory)))
	return u
}

// Use is what the job has had of the host so far, of which the first part counts less already.
func (h Hold) Use() Use {
	whole := Use{Time: memory}
	return Use{User: h.User, Host: h.Host, Time: time.Duration(h.Slots) * (memory - whole.Fade(h.For).Time)}
}

// A Ticket is who waits, and for what.
type Ticket struct {
	ID     string        `json:"id"` // unique
	User   string        `json:"user"`
	Job    string        `json:"job"`
	Slots  int           `json:"slots"`            // without which it doesn't start
	On     []string      `json:"on,omitempty"`     // labels that its hosts must have, as NAME=VALUE
	Spread bool          `json:"spread,omitempty"` // it takes them from all hosts
	Waited time.Duration `json:"waited_ns"`
	Host   string        `json:"-"` // that holds it
}

// A Turn is a ticket in its place in the queue, the first of which is 1.
type Turn struct {
	Ticket
	Place int            `json:"place"`
	Of    int            `json:"-"` // who wait
	Free  int            `json:"-"` // slots of its hosts that nobody has
	Most  int            `json:"-"` // slots of its hosts
	Kept  map[string]int `json:"-"` // free slots by host that are kept for it
	Now   bool           `json:"-"` // these are enough
}

// Line puts tickets in their order, and keeps free slots for them. First comes the user with the
// smallest share of the hosts that the ticket is for, then who has waited longest. The rest of the
// slots, which is open to all, is in the order of the hosts.
func Line(all []Host, holds []Hold, uses []Use, tickets []Ticket) (turns []Turn, open []Host) {
	open = slices.Clone(all)
	rest, pools := enter(all, holds, uses, tickets)
	for len(rest) > 0 {
		next := 0
		for i := range rest {
			if rest[i].compare(rest[next]) < 0 {
				next = i
			}
		}
		e := rest[next]
		rest = slices.Delete(rest, next, next+1)
		t := Turn{Ticket: e.Ticket, Place: len(turns) + 1, Of: len(tickets), Free: e.of.free, Most: e.of.slots}
		if t.Slots <= t.Most { // else it waits for hosts, and nobody waits for it
			t.Kept, t.Now = t.keep(open)
		}
		pools.add(e)
		turns = append(turns, t)
	}
	return turns, slices.DeleteFunc(open, func(h Host) bool { return h.Free == 0 })
}

// keep takes the ticket's slots off those that are open: all that there are, if they are too few.
func (t Ticket) keep(open []Host) (kept map[string]int, enough bool) {
	var there []hosts.Host
	var at []int
	total := 0
	for i, h := range open {
		if h.Free > 0 && Has(h.Labels, t.On) {
			there, at, total = append(there, hosts.Host{Name: h.Name, Slots: h.Free}), append(at, i), total+h.Free
		}
	}
	kept = map[string]int{}
	if total == 0 {
		return kept, false
	}
	policy := hosts.Fewest
	if t.Spread {
		policy = hosts.Spread
	}
	placed, err := hosts.Place(there, min(t.Slots, total), policy, false)
	for _, i := range placed {
		kept[there[i].Name]++
		open[at[i]].Free--
	}
	return kept, err == nil && total >= t.Slots
}

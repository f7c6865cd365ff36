// Package queue (implementation detail) implements fair-share scheduling of the jobs that wait for a cluster's slots.
//
// There is no central server. Every waiting client fetches the same lists from all hosts and computes the same
// order. Lists fetched at different times may differ, so two clients may both conclude that they are next. Hosts
// never grant a slot twice, so one of the two is then refused.
package queue

import (
	"math"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/launcher/hosts"
)

// A Host is a cluster host whose slots can be allocated to jobs. A slot is the capacity to run one rank.
type Host struct {
	Name   string
	Slots  int // 0, like Free, if the host currently accepts no jobs
	Free   int
	Labels map[string]string
}

// A Hold records the slots that a job holds on one host.
type Hold struct {
	User  string        `json:"user"` // "" if the job's gorun version doesn't report it
	Job   string        `json:"job"`
	Slots int           `json:"slots"`
	For   time.Duration `json:"for_ns"` // time since the job acquired its first slot here
	Host  string        `json:"-"`
}

// A Use records how much of a host a user's finished jobs consumed.
type Use struct {
	User string        `json:"user"`
	Time time.Duration `json:"slot_ns"` // slot time, which decays with age
	Host string        `json:"-"`
}

// decayTime is the time constant with which usage decays. After one day, about a third remains.
const decayTime = 24 * time.Hour

// Fade returns the usage u after exponential decay over the given time.
func (u Use) Fade(after time.Duration) Use {
	u.Time = time.Duration(float64(u.Time) * math.Exp(-float64(after)/float64(decayTime)))
	return u
}

// Use returns the slot time that the job has consumed on the host so far. Older usage counts less, because usage
// decays exponentially.
func (h Hold) Use() Use {
	whole := Use{Time: decayTime}
	return Use{User: h.User, Host: h.Host, Time: time.Duration(h.Slots) * (decayTime - whole.Fade(h.For).Time)}
}

// A Ticket is a queued job's request for slots.
type Ticket struct {
	ID     string        `json:"id"` // unique
	User   string        `json:"user"`
	Job    string        `json:"job"`
	Slots  int           `json:"slots"`            // minimum number of slots needed to start
	On     []string      `json:"on,omitempty"`     // labels that its hosts must have, as NAME=VALUE
	Spread bool          `json:"spread,omitempty"` // spread the slots across all hosts
	Waited time.Duration `json:"waited_ns"`
	Host   string        `json:"-"` // host that stores the ticket
}

// A Turn is a queued job's request for slots (its Ticket), together with its position in the queue and the slots
// that are reserved for it. Place is 1 for the first job in the queue.
type Turn struct {
	Ticket
	Place int            `json:"place"`
	Of    int            `json:"-"` // number of queued tickets
	Free  int            `json:"-"` // free slots on the matching hosts
	Most  int            `json:"-"` // total slots on the matching hosts
	Kept  map[string]int `json:"-"` // free slots reserved for this ticket, by host
	Now   bool           `json:"-"` // the reserved slots are enough to start
}

// Line sorts the queued jobs' tickets into queue order and reserves free slots for them. Each job is compared by
// its user's share of the hosts that the job can run on. The smallest share goes first, and ties go to the longest
// wait. The second result lists the hosts that still have unreserved slots, in their original order.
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
		if t.Slots <= t.Most { // otherwise the job needs more hosts, and doesn't block other jobs
			t.Kept, t.Now = t.reserve(open)
		}
		pools.add(e)
		turns = append(turns, t)
	}
	return turns, slices.DeleteFunc(open, func(h Host) bool { return h.Free == 0 })
}

// reserve takes the slots that a queued job requests from the unreserved slots in open. If too few are free, it
// takes all matching ones. It returns the reserved slots by host, and whether they are enough to start the job.
func (t Ticket) reserve(open []Host) (kept map[string]int, enough bool) {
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

package launcher

import (
	"context"
	"maps"
	"slices"
)

// seating is who keeps a job, as the leader sees it. A change of members takes several entries of the log,
// and the lead may change between them. So the next change follows from this alone, never from the last one.
type seating struct {
	self     string
	size     int      // voters that there are to be
	voters   []string // sorted
	learners []string // members that take the state, and don't vote yet
	living   []string // keepers that aren't known to be gone or to leave
	hosts    []string // where keepers may stay; nil for anywhere
}

// How well a keeper fills a seat.
const (
	seatDead    = iota // or it leaves
	seatDrained        // its host is about to go
	seatBeside         // its host has another voter
	seatGood
	seatLeads
)

// worth says how well a keeper votes, where the hosts in taken have a voter already.
func (s seating) worth(name string, taken map[string]bool) int {
	switch host := hostOfKeeper(name); {
	case !slices.Contains(s.living, name):
		return seatDead
	case s.hosts != nil && !slices.Contains(s.hosts, host):
		return seatDrained
	case taken[host]:
		return seatBeside
	case name == s.self:
		return seatLeads
	}
	return seatGood
}

// next is the member to remove, or else the keepers of which one is to vote. A bad voter stays until another
// has come, because it may come back and the group is no worse off with it.
func (s seating) next() (add []string, remove string) {
	taken, least := map[string]bool{}, seatLeads
	for _, name := range s.leaderFirst() {
		w := s.worth(name, taken)
		if w >= seatGood {
			taken[hostOfKeeper(name)] = true
		}
		if w <= least {
			least, remove = w, name
		}
	}
	if len(s.voters) > s.size {
		return nil, remove
	}
	for _, name := range s.living {
		if len(taken) < s.size && !slices.Contains(s.voters, name) && s.worth(name, taken) >= seatGood {
			add = append(add, name)
		}
	}
	for _, name := range s.learners {
		if !slices.Contains(add, name) {
			return nil, name
		}
	}
	return add, ""
}

func (s seating) leaderFirst() []string {
	i := slices.Index(s.voters, s.self)
	if i < 0 {
		return s.voters
	}
	return slices.Concat(s.voters[i:], s.voters[:i])
}

// reseat changes the members until they are as they should be, or a change fails: the next call goes on from
// there. leaving is a keeper that is to be replaced although it may live. It is called with changing held.
func (k *keeper) reseat(ctx context.Context, hosts []string, leaving string) {
	g := k.group.Load()
	for range 2 * mostKeepers {
		s := seating{self: k.self, size: min(firstKeepers, k.spec.Wanted), voters: g.Voters(), hosts: hosts}
		s.learners = slices.DeleteFunc(slices.Sorted(maps.Keys(g.Members())), func(name string) bool { return slices.Contains(s.voters, name) })
		addrs := map[string]string{}
		for _, o := range *k.present.Load() {
			if o.Host != leaving {
				s.living, addrs[o.Host] = append(s.living, o.Host), o.at(o.Replica)
			}
		}
		switch add, remove := s.next(); {
		case remove != "" && g.Remove(ctx, remove) == nil:
		case slices.ContainsFunc(add, func(name string) bool { return g.Add(ctx, name, addrs[name]) == nil }):
			k.tellReports() // it has heard none, and may soon lead
		default:
			return
		}
	}
}

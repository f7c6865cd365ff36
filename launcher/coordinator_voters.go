package launcher

import (
	"context"
	"maps"
	"slices"
)

// raftMembers is the leader's view of the membership of the coordinators' Raft group. A membership change takes
// several log entries, and leadership may change between them. The next change is therefore computed from this
// state alone, never from the previous change.
type raftMembers struct {
	self     string
	size     int      // target number of voters
	voters   []string // sorted
	learners []string // members that receive the state but don't vote yet
	living   []string // replicas that are not known to be gone or leaving
	hosts    []string // hosts that may keep a replica; nil means all
}

// How suitable a replica is as a voter, from worst to best.
const (
	voterDead      = iota // dead or leaving
	voterDrained          // its host is about to shut down
	voterColocated        // its host has another voter
	voterGood
	voterLeader
)

// suitability rates the named replica as a Raft voter, from voterDead (worst) to voterLeader (best). taken is the
// set of hosts that already have a voter.
func (s raftMembers) suitability(name string, taken map[string]bool) int {
	switch host := hostOfReplica(name); {
	case !slices.Contains(s.living, name):
		return voterDead
	case s.hosts != nil && !slices.Contains(s.hosts, host):
		return voterDrained
	case taken[host]:
		return voterColocated
	case name == s.self:
		return voterLeader
	}
	return voterGood
}

// next returns the next Raft membership change: either a member to remove, or replicas of which one should be added
// as a voter. An unsuitable voter stays until its replacement has been added, because it may recover and the group
// is no worse off with it.
func (s raftMembers) next() (add []string, remove string) {
	taken, least := map[string]bool{}, voterLeader
	for _, name := range s.leaderFirst() {
		w := s.suitability(name, taken)
		if w >= voterGood {
			taken[hostOfReplica(name)] = true
		}
		if w <= least {
			least, remove = w, name
		}
	}
	if len(s.voters) > s.size {
		return nil, remove
	}
	for _, name := range s.living {
		if len(taken) < s.size && !slices.Contains(s.voters, name) && s.suitability(name, taken) >= voterGood {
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

func (s raftMembers) leaderFirst() []string {
	i := slices.Index(s.voters, s.self)
	if i < 0 {
		return s.voters
	}
	return slices.Concat(s.voters[i:], s.voters[:i])
}

// reconfigure adds and removes Raft members until no more changes are needed or a change fails. After a failure,
// the next call continues the work. hosts lists the hosts that may run a replica, and nil means all hosts. If
// "leaving" names a replica, that replica is replaced even if it is alive. reconfigure is called with k.changing
// held.
func (k *coordinator) reconfigure(ctx context.Context, hosts []string, leaving string) {
	g := k.group.Load()
	for range 2 * maxReplicas {
		s := raftMembers{self: k.self, size: min(maxVoters, k.spec.Wanted), voters: g.Voters(), hosts: hosts}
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
			k.commitReports() // the new voter has seen no reports and may soon lead
		default:
			return
		}
	}
}

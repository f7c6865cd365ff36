package launcher

import (
	"slices"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/net/address"
	"github.com/gorun-ml/gorun/internal/sys/cgroup"
	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/words"
)

// sites holds the hosts that a job runs on, and the initial assignment of ranks to them.
type sites struct {
	listed   []hosts.Host
	granted  []hosts.Host // Options.Granted, under the names in listed
	names    []string     // hosts with ranks, ordered by their first rank
	capacity []int
	placed   []int    // host index of each slot; nil until slot counts are known
	others   []string // remote hosts, which need an agent
	down     failures // listed hosts that an elastic job starts without
	taken    []int    // slots that the job takes on each host; nil means one per rank
	hello    map[string]control.AgentHello
	places   map[string]destination // the names resolved so far
}

// list returns the hosts that the job may use, without duplicates. If all their slot counts are known, it also
// places the ranks.
//
// It resolves only the names of hosts that may get ranks. Two names may turn out to be the same host, which can
// move ranks to hosts that are not resolved yet. It therefore repeats until no new name needs resolving.
func (l *launch) list() (*sites, error) {
	s := &sites{listed: slices.Clone(l.Hosts), hello: map[string]control.AgentHello{}, places: map[string]destination{}}
	if len(s.listed) == 0 {
		s.listed = []hosts.Host{{Name: l.host, Slots: l.NP}}
		s.granted = identify(l.Granted, l.host, nil, nil)
		return s, l.place(s)
	}
	have, err := address.Own()
	if err != nil {
		return nil, refuse("addresses of this host: %v", err)
	}
	for np := l.NP; ; l.NP = np {
		if l.Reach.Keep == nil { // on a cluster, the names are those of agents, including this host's
			s.listed = identify(l.Hosts, l.host, have, s.places)
			s.granted = identify(l.Granted, l.host, have, s.places)
		}
		s.others = nil
		known := true
		for i := range s.listed {
			h := &s.listed[i]
			if h.Name != l.host {
				s.others = append(s.others, h.Name)
			}
			known = known && (h.Slots > 0 || h.Name == l.host)
		}
		unsure := s.others
		if known {
			if err := l.place(s); err != nil {
				return nil, err
			}
		}
		if !l.elastic() { // an elastic job may use all of them
			unsure = s.others
		}
		if !lookUp(s.places, unsure, l.Reach.Route) {
			return s, nil
		}
	}
}

// place assigns ranks to hosts, and drops hosts without ranks.
func (l *launch) place(s *sites) (err error) {
	defer func() { err = l.sourced(err) }()
	for i := range s.listed {
		switch h := &s.listed[i]; {
		case h.Slots > 0:
		case h.Name == l.host:
			h.Slots = cgroup.Processors()
		case s.isDown(h.Name):
			h.Slots = s.fewestCores()
		default:
			h.Slots = max(1, s.hello[h.Name].Cores)
		}
	}
	if l.NP == 0 {
		for _, h := range s.listed {
			l.NP += h.Slots
		}
		if l.MaxNP > 0 {
			l.NP = min(l.NP, l.MaxNP)
		}
		if l.NP < l.MinNP && len(s.down) == 0 {
			return refuse("--min-np %d: the hosts have %s", l.MinNP, words.Plural(l.NP, "slot"))
		}
	}
	if err := l.fitToHostsUp(s); err != nil {
		return err
	}
	up, policy := s.up(), hosts.Pack
	switch {
	case l.Spread:
		policy = hosts.Spread
	case l.Reach.Look != nil: // a cluster's hosts have no user-defined order
		policy = hosts.Fewest
	}
	placed, err := hosts.Place(up, l.NP, policy, l.Oversubscribe)
	if err != nil {
		return refuse("%v%s%s", err, l.mayWait(s.listed), slurmAdvice(l.HostsFrom, l.NP))
	}
	s.names, s.capacity, s.others, s.placed = nil, nil, nil, make([]int, l.NP)
	number := map[int]int{}
	for i, h := range placed {
		n, met := number[h]
		if !met {
			n = len(s.names)
			number[h] = n
			s.names = append(s.names, up[h].Name)
			s.capacity = append(s.capacity, up[h].Slots)
			if up[h].Name != l.host {
				s.others = append(s.others, up[h].Name)
			}
		}
		s.placed[i] = n
	}
	switch {
	case l.Oversubscribe:
	case l.elastic():
		s.take(l.MaxNP)
	case l.Reach.Look != nil: // leave the cluster's other slots to other jobs
		s.take(l.NP)
	}
	return nil
}

// take sets how many slots the job claims on each host. It claims one for each rank placed there, plus enough free
// slots overall to grow to the given maximum number of ranks.
func (s *sites) take(most int) {
	more := most - len(s.placed)
	for i, slots := range s.capacity {
		has := 0
		for _, site := range s.placed {
			if site == i {
				has++
			}
		}
		s.capacity[i] = has + max(min(slots-has, more), 0)
		more -= s.capacity[i] - has
	}
	s.taken = s.capacity
}

// ranksOn returns the number of slots that the job takes on a host. Before placement it returns 1.
func (s *sites) ranksOn(name string) (n int) {
	if i := slices.Index(s.names, name); s.taken != nil && i >= 0 {
		return s.taken[i]
	}
	for _, site := range s.placed {
		if s.names[site] == name {
			n++
		}
	}
	return max(n, 1)
}

// grantedCores returns the number of cores that a scheduler has granted on a host, or 0 if there is no such limit.
func (s *sites) grantedCores(name string) int {
	for _, h := range s.granted {
		if h.Name == name {
			return h.Slots
		}
	}
	return 0
}

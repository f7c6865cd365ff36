package launcher

import (
	"slices"

	"github.com/gorun-ml/gorun/internal/address"
	"github.com/gorun-ml/gorun/internal/cgroup"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/words"
)

// sites are the hosts with ranks, and where the slots are at the start.
type sites struct {
	listed   []hosts.Host
	names    []string // in order of their first rank
	capacity []int
	placed   []int    // number of the host of each slot; nil as long as slots are not known
	others   []string // that need an agent
	taken    []int    // slots of each host that the job takes; nil for those of its ranks
	hello    map[string]control.AgentHello
	places   map[string]destination // where names lead, as far as they were looked up
}

// list is the hosts that the job may use, each once and this one by its own name, with the
// ranks placed where it is known how many each takes. Only hosts that may get ranks are looked
// up, so that each round can find more of them to be one.
func (l *launch) list() (*sites, error) {
	s := &sites{listed: slices.Clone(l.Hosts), hello: map[string]control.AgentHello{}, places: map[string]destination{}}
	if len(s.listed) == 0 {
		s.listed = []hosts.Host{{Name: l.host, Slots: l.NP}}
		return s, l.place(s)
	}
	have, err := address.Own()
	if err != nil {
		return nil, refuse("addresses of this host: %v", err)
	}
	for np := l.NP; ; l.NP = np {
		if l.Reach.Keep == nil { // else names are those of agents, and this host has one too
			s.listed = identify(l.Hosts, l.host, have, s.places)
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
		if !l.elastic() { // else it may come to use all of them
			unsure = s.others
		}
		if !lookUp(s.places, unsure, l.Reach.Route) {
			return s, nil
		}
	}
}

// place puts the ranks on hosts. Hosts without ranks are left out.
func (l *launch) place(s *sites) (err error) {
	defer func() { err = l.sourced(err) }()
	for i := range s.listed {
		switch h := &s.listed[i]; {
		case h.Slots > 0:
		case h.Name == l.host:
			h.Slots = cgroup.Processors()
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
		if l.NP < l.MinNP {
			return refuse("--min-np %d: the hosts have %s", l.MinNP, words.Plural(l.NP, "slot"))
		}
	}
	policy := hosts.Pack
	switch {
	case l.Spread:
		policy = hosts.Spread
	case l.Reach.Look != nil: // nobody has put the hosts of a cluster in order
		policy = hosts.Fewest
	}
	placed, err := hosts.Place(s.listed, l.NP, policy, l.Oversubscribe)
	if err != nil {
		return refuse("%v%s", err, l.mayWait(s.listed))
	}
	s.names, s.capacity, s.others, s.placed = nil, nil, nil, make([]int, l.NP)
	number := map[int]int{}
	for i, h := range placed {
		n, met := number[h]
		if !met {
			n = len(s.names)
			number[h] = n
			s.names = append(s.names, s.listed[h].Name)
			s.capacity = append(s.capacity, s.listed[h].Slots)
			if s.listed[h].Name != l.host {
				s.others = append(s.others, s.listed[h].Name)
			}
		}
		s.placed[i] = n
	}
	switch {
	case l.Oversubscribe:
	case l.elastic():
		s.take(l.MaxNP)
	case l.Reach.Look != nil: // the rest of the cluster's slots are for all
		s.take(l.NP)
	}
	return nil
}

// take has each host take as many ranks as it has, and what the job may grow to of the rest.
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

// ranksOn is how many ranks are placed on a host: as long as none are, one.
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

// Package linkmon finds out what communication between a job's ranks costs. It measures and caches the cost model from
// which collective algorithms are chosen, and watches for links between hosts that slow down or recover.
package linkmon

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/topology"
	"github.com/gorun-ml/gorun/worker/probe"
)

// A Monitor holds what a process has learned about the links in all of its generations. The zero value is ready to
// use. Only one goroutine may use it and its Watches.
type Monitor struct {
	known    map[string]topology.Links // by hosts and transport
	previous *generationCosts          // the costs of the last generation
	rates    linkRecords
	outdated bool // a link has changed since the costs were measured
}

// A Generation is one rank's view of the connections between a fixed set of ranks.
type Generation struct {
	Mesh    transport.Mesh
	World   topology.World
	Members []rendezvous.Member // by rank
	Rank    int
	First   bool // it is the job's first generation
}

// Options controls whether [Monitor.Costs] measures the communication costs, reads them from a cache or uses
// defaults.
type Options struct {
	Transport     string // describes the transport; costs are cached separately for each description
	Cache         string // directory shared between jobs; "" for none
	Cores         int    // cores shared by this host's ranks
	Deterministic bool   // use the default costs
	Measure       bool   // measure in the first generation even if costs are cached
}

// Invalidate discards the known costs, so that the next call to Costs measures them again.
func (m *Monitor) Invalidate() { m.outdated, m.known, m.previous = true, nil, nil }

// Outdated reports whether Invalidate was called since the last call to Costs.
func (m *Monitor) Outdated() bool { return m.outdated }

// measure is the message that rank 0 broadcasts, in place of the communication costs, to make all ranks measure
// those costs.
const measure = "measure"

// Costs returns the communication cost model for g. It is collective. Rank 0 decides where the model comes from, so
// that all ranks choose the same collective algorithms:
//
//	Situation                       Action
//	--deterministic                 use the default costs
//	a link has changed speed        measure and cache
//	known in this process           reuse, so generations on the same hosts choose the same algorithms
//	cached by another job           reuse for a week, so jobs on the same hosts choose the same algorithms
//	first generation                measure and cache; use the defaults if caching is impossible,
//	                                because the next job would sum in a different order
//	later generation, fewer hosts   reuse the previous costs for the remaining hosts
//	any other later generation      use the defaults, because measuring would delay recovery
func (m *Monitor) Costs(g Generation, o Options) (topology.Links, error) {
	mesh, w, rank := g.Mesh, g.World, g.Rank
	outdated := m.outdated
	m.outdated = false
	if w.Size() == 1 {
		return probe.Usual(w), nil
	}
	names, order := hostsOf(w, g.Members)
	key := names + " over " + o.Transport
	var links topology.Links
	var found bool
	var pending *costsFile
	message := []byte(nil)
	if rank == 0 {
		if outdated {
			pending = newCostsFile(o.Cache, key, true)
		} else {
			links, found, pending = m.knownCosts(o, key, g.First, order)
		}
		if !found && pending == nil {
			links, found = m.previous.among(hostNames(w, g.Members))
		}
		if !found {
			links = probe.Usual(w)
		}
		message = probe.Encode(links)
		if pending != nil {
			message = []byte(measure)
		}
	}
	message, err := probe.Tell(mesh, rank, w.Size(), message)
	if err == nil && string(message) == measure {
		if links, err = probe.Measure(mesh, w, rank, o.Cores); err != nil {
			pending.discard()
			return links, err
		}
		if rank == 0 {
			links = pending.store(key, links.Renumbered(order), time.Now()).Renumbered(inverse(order))
			message = probe.Encode(links)
		}
		message, err = probe.Tell(mesh, rank, w.Size(), message)
	}
	if err != nil {
		pending.discard()
		return links, fmt.Errorf("agreeing on communication costs: %w", err)
	}
	if links, err = probe.Decode(message); err != nil {
		return links, err
	}
	if !o.Deterministic {
		if m.known == nil {
			m.known = map[string]topology.Links{}
		}
		m.known[key] = links.Renumbered(order)
		m.previous = &generationCosts{hosts: hostNames(w, g.Members), links: links}
	}
	return links, nil
}

// generationCosts is the communication cost model that a generation used, with the names of its hosts.
type generationCosts struct {
	hosts []string // indexed by host number in links
	links topology.Links
}

// among returns f's communication costs, restricted and renumbered to the given hosts. It reports false if f lacks
// any of the hosts.
func (f *generationCosts) among(hosts []string) (topology.Links, bool) {
	if f == nil {
		return topology.Links{}, false
	}
	for _, h := range hosts {
		if !slices.Contains(f.hosts, h) {
			return topology.Links{}, false
		}
	}
	to := make([]int, len(f.hosts))
	for i, h := range f.hosts {
		to[i] = slices.Index(hosts, h)
	}
	return f.links.Renumbered(to), true
}

// hostNames returns the names of a world's hosts, indexed by host number.
func hostNames(w topology.World, members []rendezvous.Member) (names []string) {
	for _, ranks := range w.ByHost() {
		names = append(names, members[ranks[0]].Host)
	}
	return names
}

// knownCosts looks up previously measured communication costs, first in this process's memory and then in the cache
// directory. The key identifies the hosts and the transport. If the returned costsFile is not nil, the caller must
// measure the costs and store them in that file.
func (m *Monitor) knownCosts(o Options, key string, first bool, order []int) (links topology.Links, found bool, pending *costsFile) {
	if o.Deterministic {
		return links, false, nil
	}
	if links, found = m.known[key]; found {
		return links.Renumbered(inverse(order)), true, nil
	}
	if o.Cache == "" {
		return links, false, nil
	}
	links, found = loadCosts(o.Cache, key, time.Now())
	if found && (!first || len(order) == 1 && !o.Measure) {
		return links.Renumbered(inverse(order)), true, nil
	}
	if !first {
		return links, false, nil
	}
	pending = newCostsFile(o.Cache, key, o.Measure || found)
	if found && !o.Measure { // links between hosts can slow down and recover
		pending.earlier = &links
	}
	return links, false, pending
}

// hostsOf returns a sorted, space-separated list of the hosts of w, each as name:ranks. The numbering of the hosts
// in w depends on which ranks have survived, so hostsOf also returns each host number's position in the list.
func hostsOf(w topology.World, members []rendezvous.Member) (names string, order []int) {
	byHost := w.ByHost()
	list := make([]string, len(byHost))
	for h, ranks := range byHost {
		list[h] = fmt.Sprintf("%s:%d", members[ranks[0]].Host, len(ranks))
	}
	sorted := slices.Sorted(slices.Values(list))
	for _, name := range list {
		at, _ := slices.BinarySearch(sorted, name)
		order = append(order, at)
	}
	return strings.Join(sorted, " "), order
}

func inverse(to []int) []int {
	from := make([]int, len(to))
	for h, n := range to {
		from[n] = h
	}
	return from
}

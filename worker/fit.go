package worker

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

// measure is the message that rank 0 broadcasts, in place of the communication costs, to make all ranks measure
// those costs.
const measure = "measure"

// costs returns the communication cost model for a generation. Rank 0 decides where it comes from, so that all
// ranks choose the same collective algorithms:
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
func (p *process) costs(mesh transport.Mesh, w topology.World, gen rendezvous.Generation, rank int) (topology.Links, error) {
	outdated := p.outdated
	p.outdated = false
	if w.Size() == 1 {
		return probe.Usual(w), nil
	}
	names, order := hostsOf(w, gen.Members)
	key := names + " over " + transportName(mesh, rank, w.Size())
	if p.network.Encrypt {
		key += ", encrypted"
	}
	var links topology.Links
	var found bool
	var kept *costsFile
	said := []byte(nil)
	if rank == 0 {
		if outdated {
			kept = newCostsFile(p.cache, key, true)
		} else {
			links, found, kept = p.knownCosts(key, gen.ID == 1, order)
		}
		if !found && kept == nil {
			links, found = p.before.among(hostNames(w, gen.Members))
		}
		if !found {
			links = probe.Usual(w)
		}
		said = probe.Encode(links)
		if kept != nil {
			said = []byte(measure)
		}
	}
	said, err := probe.Tell(mesh, rank, w.Size(), said)
	if err == nil && string(said) == measure {
		if links, err = probe.Measure(mesh, w, rank, p.cores); err != nil {
			kept.drop()
			return links, err
		}
		if rank == 0 {
			links = kept.keep(key, links.Renumbered(order), time.Now()).Renumbered(inverse(order))
			said = probe.Encode(links)
		}
		said, err = probe.Tell(mesh, rank, w.Size(), said)
	}
	if err != nil {
		kept.drop()
		return links, fmt.Errorf("agreeing on communication costs: %w", err)
	}
	if links, err = probe.Decode(said); err != nil {
		return links, err
	}
	if !p.network.Deterministic {
		if p.fits == nil {
			p.fits = map[string]topology.Links{}
		}
		p.fits[key] = links.Renumbered(order)
		p.before = &generationCosts{hosts: hostNames(w, gen.Members), links: links}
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
func (p *process) knownCosts(key string, first bool, order []int) (links topology.Links, found bool, kept *costsFile) {
	if p.network.Deterministic {
		return links, false, nil
	}
	if links, found = p.fits[key]; found {
		return links.Renumbered(inverse(order)), true, nil
	}
	if p.cache == "" {
		return links, false, nil
	}
	links, found = loadCosts(p.cache, key, time.Now())
	if found && (!first || len(order) == 1 && !p.network.Measure) {
		return links.Renumbered(inverse(order)), true, nil
	}
	if !first {
		return links, false, nil
	}
	kept = newCostsFile(p.cache, key, p.network.Measure || found)
	if found && !p.network.Measure { // links between hosts can slow down and recover
		kept.earlier = &links
	}
	return links, false, kept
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

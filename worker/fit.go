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

// measure is what rank 0 tells in the place of costs where all ranks are to find them.
const measure = "measure"

// costs is what communication between the ranks of a generation is taken to cost. Rank 0
// decides, so that all choose algorithms alike:
//
//	--deterministic          what is usual
//	a link has changed       it is measured, and kept
//	known in this process    that: generations with the same hosts choose alike
//	known from another job   that: so do jobs with the same hosts, for a week
//	first generation         it is measured, and kept; if it can't be kept, what is usual:
//	                         the next job would not sum in the same order
//	later, fewer hosts       what was taken before, without the hosts that have left
//	later                    what is usual: a recovery has no time to measure
func (p *process) costs(mesh transport.Mesh, w topology.World, gen rendezvous.Generation, rank int) (topology.Links, error) {
	outdated := p.outdated
	p.outdated = false
	if w.Size() == 1 {
		return probe.Usual(w), nil
	}
	names, order := hostsOf(w, gen.Members)
	key := names + " over " + means(mesh, rank, w.Size())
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
			links, found, kept = p.known(key, gen.ID == 1, order)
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
		return links, fmt.Errorf("agreeing on what communication costs: %w", err)
	}
	if links, err = probe.Decode(said); err != nil {
		return links, err
	}
	if !p.network.Deterministic {
		if p.fits == nil {
			p.fits = map[string]topology.Links{}
		}
		p.fits[key] = links.Renumbered(order)
		p.before = &fitted{hosts: hostNames(w, gen.Members), links: links}
	}
	return links, nil
}

// fitted is what communication was taken to cost in a generation.
type fitted struct {
	hosts []string // by their numbers in links
	links topology.Links
}

// among is the costs between some of f's hosts, if they are all f's.
func (f *fitted) among(hosts []string) (topology.Links, bool) {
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

// hostNames are the names of a world's hosts, by their numbers.
func hostNames(w topology.World, members []rendezvous.Member) (names []string) {
	for _, ranks := range w.ByHost() {
		names = append(names, members[ranks[0]].Host)
	}
	return names
}

// known looks for costs that need no measuring. Where it returns a costsFile, they are to be
// measured and given to it.
func (p *process) known(key string, first bool, order []int) (links topology.Links, found bool, kept *costsFile) {
	if p.network.Deterministic {
		return links, false, nil
	}
	if links, found = p.fits[key]; found {
		return links.Renumbered(inverse(order)), true, nil
	}
	if p.cache == "" {
		return links, false, nil
	}
	links, found = recall(p.cache, key, time.Now())
	if found && (!first || len(order) == 1 && !p.network.Measure) {
		return links.Renumbered(inverse(order)), true, nil
	}
	if !first {
		return links, false, nil
	}
	kept = newCostsFile(p.cache, key, p.network.Measure || found)
	if found && !p.network.Measure { // links between hosts get slow, and are mended
		kept.earlier = &links
	}
	return links, false, kept
}

// hostsOf writes down the hosts of a world by name, with their ranks. Which number a host
// has depends on who survives: order is the place in that list by number.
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

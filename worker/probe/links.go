package probe

import (
	"math"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/topology"
)

// cachePerCore is the assumed cache capacity per core, in bytes.
const cachePerCore = 1 << 20

// Usual returns default communication costs for a world that has not been measured.
func Usual(w topology.World) topology.Links {
	if len(w.ByHost()) == 1 {
		return topology.Loopback()
	}
	return topology.TenGigabit()
}

// links fits the cost model to the measurements of all ranks, for hosts with the given number of cores. Costs that
// were not measured keep their defaults.
func links(w topology.World, all []times, cores int) (topology.Links, error) {
	hosts := w.ByHost()
	most := 0
	for _, ranks := range hosts {
		most = max(most, len(ranks))
	}
	usual := Usual(w)
	usual.Cores = cores
	inHost := topology.Probes{
		Local: worst(all, local), Burst: worst(all, burst), Together: worst(all, together),
		Fold: throughOrigin(worst(all, folding)), Ranks: most,
	}
	l, _, err := topology.Fit(inHost, usual)
	if err != nil {
		return usual, err
	}
	if l, err = memory(l, all, most, cores); err != nil {
		return usual, err
	}
	if len(hosts) == 1 {
		return l, nil
	}
	outside := topology.Probes{Outward: worst(all, outward), Ranks: rails(hosts)}
	for round := range maxRounds {
		outside.Remote = append(outside.Remote, worst(all, remote+round)...)
	}
	if l, _, err = topology.Fit(outside, l); err != nil {
		return usual, err
	}
	whole := singleConnSaturates(all)
	l.Pairs = map[[2]int]topology.Link{}
	for round, differ := range rounds(len(hosts)) {
		for h, ranks := range hosts {
			other := h ^ differ
			if other >= len(hosts) || h > other {
				continue
			}
			// Half a round trip includes the overhead of both ends.
			link, _, err := topology.FitLink(samples(&all[ranks[0]], remote+round))
			if err != nil {
				return usual, err
			}
			link.Latency = max(0, link.Latency-2*l.Overhead)
			if whole && link.GBps > 0 { // a short exchange may not have reached full speed
				link.GBps = max(link.GBps, l.NICGBps)
			}
			l.Pairs[[2]int{h, other}], l.Pairs[[2]int{other, h}] = link, link
		}
	}
	return l, nil
}

// memory returns l with the host's memory bandwidth, cache bandwidth and shared-memory all-reduce times, fitted to
// the measurements of all ranks.
func memory(l topology.Links, all []times, ranks, cores int) (topology.Links, error) {
	far, near := copied(all, copying, ranks), copied(all, cached, ranks)
	// A copy is so short that ranks in excess of the cores don't contend with it. They copy one after another.
	busy := min(ranks, cores)
	probes := topology.Probes{Memory: far, Ranks: busy}
	if sums := copied(all, summing, ranks); len(sums) > 0 {
		last := len(sizes[summing]) - 1
		probes = topology.Probes{Memory: sums[last-1:], Tick: sums[:1], Ranks: ranks}
		near = throughOrigin(slices.Clone(sums[2:4]))
	}
	l, _, err := topology.Fit(probes, l)
	if err != nil {
		return l, err
	}
	if rate, _, err := topology.FitRate(near); err == nil && rate > 0 {
		all := rate * float64(probes.Ranks)
		l.Memory.Cache = topology.Cache{Bytes: int64(cores) * cachePerCore, GBps: all, CoreGBps: all / float64(busy)}
	}
	l.Memory.Ranks, l.Memory.Sums = ranks, nil
	for i, s := range worst(all, summing) {
		s.Bytes = int64(share(summing, i, ranks))
		l.Memory.Sums = append(l.Memory.Sums, s)
	}
	return l, nil
}

// singleConnSaturates reports whether one connection has about the same throughput as several, which means that the
// network does not limit individual connections.
func singleConnSaturates(all []times) bool {
	one, several := worst(all, lone), worst(all, outward)
	return len(one) > 0 && 2*one[0].Time < 3*several[len(several)-1].Time
}

// copied returns the slowest rank's times for one kind of memory measurement, as samples whose size is the number
// of bytes that a rank read plus wrote.
func copied(all []times, kind, ranks int) []topology.Sample {
	found := worst(all, kind)
	for i := range found {
		found[i].Bytes = 2 * int64(share(kind, i, ranks))
	}
	return throughOrigin(found)
}

// throughOrigin adds a sample of zero bytes in zero time, for operations with negligible latency. That keeps a
// noisy sample from tilting the fitted line.
func throughOrigin(found []topology.Sample) []topology.Sample {
	if len(found) == 0 {
		return nil
	}
	return append(found, topology.Sample{Time: time.Nanosecond})
}

// samples returns one rank's times for one kind of measurement, as one (size, time) sample per measured size.
func samples(t *times, kind int) []topology.Sample {
	var found []topology.Sample
	for i, bytes := range sizes[kind] {
		if s := t[kind][i]; s > 0 {
			found = append(found, topology.Sample{Bytes: int64(bytes), Time: time.Duration(math.Ceil(s * 1e9))})
		}
	}
	return found
}

// worst returns, for each size of one kind of measurement, the slowest rank's time, which is when a concurrent
// operation completes.
func worst(all []times, kind int) []topology.Sample {
	var slowest times
	for _, t := range all {
		for i := range t[kind] {
			slowest[kind][i] = max(slowest[kind][i], t[kind][i])
		}
	}
	return samples(&slowest, kind)
}

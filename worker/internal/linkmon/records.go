package linkmon

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/worker/probe"
)

// slowFactor is the threshold for a slow link between hosts: another link, or its own best measurement, must be this
// many times faster.
const slowFactor = 5

// A linkRecord holds the measured bandwidth of a link between two hosts, in GB/s.
type linkRecord struct {
	Best float64 // highest measurement
	Slow float64 // bandwidth when it was reported as slow; 0 if it is not slow
}

// linkRecords holds the measured bandwidths of a job's links between hosts, keyed by linkName.
type linkRecords map[string]linkRecord

func linkName(r probe.Rate, hosts []string) string {
	a, b := hosts[r.Hosts[0]], hosts[r.Hosts[1]]
	return min(a, b) + " and " + max(a, b)
}

func byRate(a, b probe.Rate) int { return cmp.Compare(a.Least, b.Least) }

// mayBeSlow reports whether any of the measured links may be slow, so that a longer measurement is needed. A short
// measurement is enough to show that a link is fast.
func (known linkRecords) mayBeSlow(rates []probe.Rate, hosts []string) bool {
	return slices.ContainsFunc(rates, func(r probe.Rate) bool {
		return slowFactor*r.Least <= max(known[linkName(r, hosts)].Best, slices.MaxFunc(rates, byRate).Least)
	})
}

// showsSlowLink reports whether the measured rates show a link that has become slow. Unlike judge, it records nothing.
func (known linkRecords) showsSlowLink(rates []probe.Rate, hosts []string) bool {
	slowed, _ := known.clone().judge(rates, hosts)
	return slowed != ""
}

// clone returns a non-nil copy.
func (known linkRecords) clone() linkRecords {
	other := linkRecords{}
	maps.Copy(other, known)
	return other
}

// judge records the measured bandwidths, rates. It returns a message about the slowest link that has become slow,
// and another about the slowest link that has recovered. A link counts as slow only if the upper bound of its
// bandwidth is far below the lower bound of another measurement. A busy host alone cannot cause that.
func (known linkRecords) judge(rates []probe.Rate, hosts []string) (slowed, recovered string) {
	rates = slices.SortedStableFunc(slices.Values(rates), byRate)
	for _, r := range rates {
		name, fastest := linkName(r, hosts), rates[len(rates)-1]
		link := known[name]
		usual, than := fastest.Least, "that between "+linkName(fastest, hosts)
		if slowFactor*r.Most > usual {
			usual, than = link.Best, "it was"
		}
		switch slow := slowFactor*r.Most <= usual; {
		case slow && (link.Slow == 0 || slowFactor*r.Most <= link.Slow):
			link.Slow = r.Most
			slowed = cmp.Or(slowed, fmt.Sprintf("the link between %s is %.0f x slower than %s (%s instead of %s): it limits the speed of all ranks",
				name, usual/r.Least, than, formatRate(r.Least), formatRate(usual)))
		case !slow && link.Slow > 0 && r.Least > 2*link.Slow: // hysteresis, so that a link at the threshold does not flap
			link.Slow = 0
			recovered = cmp.Or(recovered, fmt.Sprintf("the link between %s is fast again (%s)", name, formatRate(r.Least)))
		}
		link.Best = max(link.Best, r.Least)
		known[name] = link
	}
	return slowed, recovered
}

// among reports whether each host has a measured link to another of the hosts, and whether any such link is slow.
func (known linkRecords) among(hosts []string) (measured, slow bool) {
	met := map[string]bool{}
	for name, link := range known {
		if a, b, _ := strings.Cut(name, " and "); slices.Contains(hosts, a) && slices.Contains(hosts, b) {
			met[a], met[b], slow = true, true, slow || link.Slow > 0
		}
	}
	return len(met) == len(hosts), slow
}

func formatRate(gbps float64) string {
	switch {
	case gbps < 0.01:
		return fmt.Sprintf("%.1f MB/s", 1000*gbps)
	case gbps < 1:
		return fmt.Sprintf("%.0f MB/s", 1000*gbps)
	}
	return fmt.Sprintf("%.1f GB/s", gbps)
}

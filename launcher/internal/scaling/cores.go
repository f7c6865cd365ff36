package scaling

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/words"
)

// A pool is a set of cores that some of a job's ranks share. It is either a host, or a physical machine that
// several hosts run on.
type pool struct {
	hosts        []string
	ranks, cores int
}

// hostsOf groups a job's ranks by host, and returns each host's number of ranks and cores. setups has one entry per
// rank.
func hostsOf(setups []control.Setup) []pool {
	return group(setups, func(s control.Setup) (string, int) { return s.Host, s.Cores })
}

// group sorts ranks into pools, which are sets of ranks that share cores. setups has one entry per rank. For each
// rank, the callback returns a key that identifies its pool, and the pool's number of cores. Ranks whose key is
// empty are omitted.
func group(setups []control.Setup, of func(control.Setup) (key string, cores int)) (pools []pool) {
	index := map[string]int{}
	for _, s := range setups {
		key, cores := of(s)
		if key == "" {
			continue
		}
		if _, ok := index[key]; !ok {
			index[key], pools = len(pools), append(pools, pool{cores: cores})
		}
		p := &pools[index[key]]
		p.ranks++
		if !slices.Contains(p.hosts, s.Host) {
			p.hosts = append(p.hosts, s.Host)
		}
	}
	return pools
}

// tightest returns the host or physical machine that has the fewest cores per rank. setups has one entry per rank,
// and must not be empty.
func tightest(setups []control.Setup) pool {
	machines := group(setups, func(s control.Setup) (string, int) { return s.Machine, s.MachineCores })
	return slices.MinFunc(append(hostsOf(setups), machines...), func(a, b pool) int {
		return cmp.Compare(a.cores*b.ranks, b.cores*a.ranks)
	})
}

// threadsPerRank returns how many threads each rank can have without sharing a core, and at least 1.
func (p pool) threadsPerRank() int { return max(1, p.cores/p.ranks) }

// share returns the fraction of a core that each thread gets if every rank in the pool runs the given number of
// threads. It is at most 1.
func (p pool) share(threads int) float64 { return min(1, float64(p.cores)/float64(p.ranks*threads)) }

// describe returns a description of the ranks that share the pool's cores.
func (p pool) describe(threads int) string {
	who := words.Plural(p.ranks, "rank")
	if threads > 1 {
		who += fmt.Sprintf(" of %d threads", threads)
	}
	if len(p.hosts) == 1 {
		return fmt.Sprintf("%s on the %s of %s", who, words.Plural(p.cores, "core"), p.hosts[0])
	}
	const shown = 4
	hosts := strings.Join(p.hosts[:min(len(p.hosts), shown)], ", ")
	if len(p.hosts) > shown {
		hosts += fmt.Sprintf(" and %d more", len(p.hosts)-shown)
	}
	return fmt.Sprintf("%s on the %s that hosts %s share", who, words.Plural(p.cores, "core"), hosts)
}

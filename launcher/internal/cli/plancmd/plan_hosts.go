package plancmd

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/cost/sizing"
	"github.com/gorun-ml/gorun/internal/sys/ram"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/hostsel"
	"github.com/gorun-ml/gorun/topology"
)

// plannedCluster returns the hardware that gorun plan assumes: the network, and each host's cores, memory and number of
// ranks.
func plannedCluster(env *cli.Env, cmd *cobra.Command, p *planFlags) (all sizing.Cluster, err error) {
	if all.Links, err = topology.Network(p.network); err != nil {
		return all, launcher.Usage(fmt.Sprintf("--network %s: %v", p.network, err))
	}
	named, err := env.Hosts.Listed()
	switch {
	case err != nil:
		return all, err
	case p.hosts < 1 || p.hosts > sizing.MostRanks:
		return all, launcher.Usage(fmt.Sprintf("--hosts %d: want 1 to %d", p.hosts, sizing.MostRanks))
	case p.cores < 0 || p.cores > 1<<16:
		return all, launcher.Usage(fmt.Sprintf("--cores %d: want 1 to %d", p.cores, 1<<16))
	case len(named) > 0 && cmd.Flags().Changed("hosts"):
		return all, launcher.Usage("--hosts cannot be combined with -H or --hostfile")
	}
	like := sizing.Host{Cores: cmp.Or(p.cores, launcher.Processors()), Memory: int64(ram.Total())}
	if cmd.Flags().Changed("memory") {
		if like.Memory, err = parseMemory(p.memory); err != nil {
			return all, launcher.Usage(err.Error())
		}
		like.Cores = p.cores
	}
	all.Hosts = slices.Repeat([]sizing.Host{like}, cmp.Or(len(named), p.hosts))
	if len(named) > 0 && p.memory == "" {
		if named, all.Hosts, err = queryHosts(env, cmd, named, p.cores); err != nil {
			return all, err
		}
	}
	if slices.ContainsFunc(all.Hosts, func(h sizing.Host) bool { return h.Memory == 0 }) {
		return all, launcher.Usage("the memory size of a host is unknown; set it with --memory")
	}
	all.Hosts, err = placeRanks(env, cmd, named, all.Hosts)
	return all, err
}

// queryHosts queries the named hosts over ssh for their memory and cores. It returns the hosts without duplicates,
// and their resources in the same order. A nonzero cores overrides the reported core counts.
func queryHosts(env *cli.Env, cmd *cobra.Command, named []hosts.Host, cores int) (once []hosts.Host, all []sizing.Host, err error) {
	once, found, err := hostsel.New(env).Examine(cmd, named)
	if err != nil {
		return nil, nil, err
	}
	for _, h := range found {
		if h.Health == nil {
			return nil, nil, &launcher.Refusal{Status: control.StatusNoHost, Text: fmt.Sprintf(
				"%s: %s; use --memory to plan without querying hosts", h.Name, strings.Join(h.Problems, "; "))}
		}
		all = append(all, sizing.Host{Cores: cmp.Or(cores, h.Health.UsableCores), Memory: int64(h.Health.MemoryBytes)})
	}
	return once, all, nil
}

// placeRanks assigns ranks to hosts as a job would, or evenly if the hosts have no slot counts. It omits hosts that
// get no ranks.
func placeRanks(env *cli.Env, cmd *cobra.Command, named []hosts.Host, all []sizing.Host) (_ []sizing.Host, err error) {
	np, slots := 0, true
	for i, h := range all {
		if named != nil {
			h.Cores = cmp.Or(named[i].Slots, h.Cores)
			named[i].Slots = h.Cores
		}
		np, slots = np+h.Cores, slots && h.Cores > 0
	}
	if cmd.Flags().Changed("np") {
		if np, err = launcher.ParseRanks(env.Ranks); err != nil {
			return nil, err
		}
	} else if !slots {
		return nil, launcher.Usage("--memory: the number of ranks is unknown; add -np, --cores, or slots as in -H h1:8")
	}
	if np > sizing.MostRanks {
		return nil, launcher.Usage(fmt.Sprintf("-np %d: plans are for 1 to %d ranks", np, sizing.MostRanks))
	}
	places := topology.Uniform(np, len(all)).Hosts
	if named != nil && slots {
		if places, err = hosts.Place(named, np, hosts.Pack, true); err != nil {
			return nil, launcher.Usage(err.Error())
		}
	}
	for _, host := range places {
		all[host].Ranks++
	}
	for i := range all {
		all[i].Cores = cmp.Or(all[i].Cores, all[i].Ranks)
	}
	return slices.DeleteFunc(all, func(h sizing.Host) bool { return h.Ranks == 0 }), nil
}

// parseMemory parses a size with a unit. G and GB mean GiB, as on memory modules.
func parseMemory(s string) (int64, error) {
	text := strings.TrimSuffix(strings.TrimSuffix(strings.ToUpper(strings.TrimSpace(s)), "B"), "I")
	for i, unit := range []string{"M", "G", "T"} {
		if number, ok := strings.CutSuffix(text, unit); ok {
			n, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
			if n = math.Ldexp(n, 20+10*i); err == nil && n >= 1<<20 && n <= 1<<50 {
				return int64(n), nil
			}
		}
	}
	return 0, fmt.Errorf("--memory %s: want a size such as 512MiB or 64GiB, up to 1024TiB", s)
}

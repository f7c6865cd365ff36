package hostsel

import (
	"context"
	"slices"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
)

// DetachedReach returns the callbacks with which a detached job's coordinator finds cluster hosts and starts job
// agents on them. keyFile is the path of the cluster key. If this host's agent cannot be found, the agents at the given
// addresses are asked for the hosts.
func DetachedReach(keyFile string, agents ...string) launcher.Reach {
	t := newHostTracker(nil, keyFile)
	t.agentAddrs = slices.Clone(agents)
	return t.detachedReach()
}

// QueryStored sends a query about stored detached jobs to every host in the cluster of the agent at the given
// address. It returns the responses by host name, or nil if no agent is reachable.
func QueryStored(ctx context.Context, keyFile, agent string, query []byte) map[string][]byte {
	t := newHostTracker(nil, keyFile)
	t.agentAddrs = []string{agent}
	if _, err := t.refresh(ctx); err != nil {
		return nil
	}
	return t.currentClient().Stored(ctx, query)
}

// A Capacity holds a cluster host's total and free numbers of slots. A slot is room for one rank.
type Capacity struct {
	Host  string
	Slots int // in total
	Free  int // neither in use nor reserved for queued jobs
}

// WatchCluster connects to the cluster that --join names. It returns a function that lists the hosts that currently
// have free slots for a job.
func (s *Selector) WatchCluster(ctx context.Context) (func(context.Context) ([]Capacity, error), error) {
	flags := &s.env.Hosts
	if err := flags.CheckExclusive(); err != nil {
		return nil, err
	}
	self, err := cli.Executable()
	if err != nil {
		return nil, err
	}
	client, err := cli.FindCluster(ctx, flags.Join, flags.Key, self)
	if err != nil {
		return nil, err
	}
	t := newHostTracker(client, flags.Key)
	t.labels = s.env.Options.On
	return func(ctx context.Context) (all []Capacity, err error) {
		free, err := t.unreservedHosts(ctx)
		for _, h := range t.currentClient().Hosts() {
			if at := slices.IndexFunc(free, func(f hosts.Host) bool { return f.Name == h.Name }); at >= 0 {
				all = append(all, Capacity{Host: h.Name, Slots: h.Slots, Free: free[at].Slots})
			}
		}
		return all, err
	}, nil
}

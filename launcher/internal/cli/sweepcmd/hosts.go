package sweepcmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/hostsel"
	"github.com/gorun-ml/gorun/launcher/sweep"
	"github.com/gorun-ml/gorun/launcher/words"
)

// hostLister returns a function that lists the hosts on which a sweep can run trials of np ranks.
func hostLister(env *cli.Env, cmd *cobra.Command, selector *hostsel.Selector, np int) (func(context.Context) ([]sweep.Host, error), error) {
	if len(env.Hosts.Join) > 0 {
		return clusterLister(cmd.Context(), selector)
	}
	if err := selector.Select(cmd); err != nil || selector.Idle() {
		return nil, err
	}
	listed := env.Options.Hosts
	if len(listed) == 0 {
		listed = []hosts.Host{{Slots: max(launcher.Processors(), np)}}
	}
	var all []sweep.Host
	total := 0
	for _, h := range listed {
		if h.Slots == 0 {
			return nil, launcher.Usage(fmt.Sprintf("host %s: a sweep needs the number of slots, as in %s", h.Name, hosts.Host{Name: h.Name, Slots: 4}))
		}
		all, total = append(all, sweep.Host{Name: h.Name, Slots: h.Slots, Free: h.Slots}), total+h.Slots
	}
	if total < np {
		return nil, launcher.Usage(fmt.Sprintf("-np %d: the hosts have %s", np, words.Plural(total, "slot")))
	}
	return func(context.Context) ([]sweep.Host, error) { return all, nil }, nil
}

// clusterLister returns a function that lists the hosts on which a sweep with --join can currently run trials.
// Slots that are reserved for queued jobs do not count as free.
func clusterLister(ctx context.Context, selector *hostsel.Selector) (func(context.Context) ([]sweep.Host, error), error) {
	capacities, err := selector.WatchCluster(ctx)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context) (all []sweep.Host, err error) {
		found, err := capacities(ctx)
		for _, h := range found {
			all = append(all, sweep.Host{Name: h.Host, Slots: h.Slots, Free: h.Free})
		}
		return all, err
	}, nil
}

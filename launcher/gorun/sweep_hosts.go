package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/sweep"
	"github.com/gorun-ml/gorun/launcher/words"
)

// hostsOfSweep returns a function that lists the hosts on which a sweep can run trials of np ranks.
func (c *command) hostsOfSweep(cmd *cobra.Command, np int) (func(context.Context) ([]sweep.Host, error), error) {
	if len(c.where.join) > 0 {
		return c.clusterOfSweep(cmd.Context())
	}
	if err := c.hosts(cmd); err != nil || c.waits {
		return nil, err
	}
	listed := c.options.Hosts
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

// clusterOfSweep returns a function that lists the hosts on which a sweep with --join can currently run trials.
// Slots that are reserved for queued jobs do not count as free.
func (c *command) clusterOfSweep(ctx context.Context) (func(context.Context) ([]sweep.Host, error), error) {
	if err := c.where.one(); err != nil {
		return nil, err
	}
	self, err := itself()
	if err != nil {
		return nil, err
	}
	client, err := findCluster(ctx, c.where.join, c.where.key, self)
	if err != nil {
		return nil, err
	}
	roster := newHostTracker(client, c.where.key)
	roster.on = c.options.On
	return func(ctx context.Context) (all []sweep.Host, err error) {
		free, err := roster.spare(ctx)
		for _, h := range roster.known().Hosts() {
			if at := slices.IndexFunc(free, func(f hosts.Host) bool { return f.Name == h.Name }); at >= 0 {
				all = append(all, sweep.Host{Name: h.Name, Slots: h.Slots, Free: free[at].Slots})
			}
		}
		return all, err
	}, nil
}

package hostsel

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/cluster"
	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
)

// useAgents configures the job to start through a cluster's agents, on the hosts that have free slots.
func (s *Selector) useAgents(ctx context.Context) error {
	if err := launcher.Alone(); err != nil {
		return err
	}
	for _, label := range s.env.Options.On {
		if _, _, err := cluster.ParseLabel(label); err != nil {
			return cli.ClusterRefusal(fmt.Errorf("--on: %w", err))
		}
	}
	self, err := cli.Executable()
	if err != nil {
		return launcher.Usage(err.Error())
	}
	client, err := cli.FindCluster(ctx, s.env.Hosts.Join, s.env.Hosts.Key, self)
	if err != nil {
		return err
	}
	o, q := &s.env.Options, client.Queue(ctx)
	waiting, open := q.Line()
	log, err := s.env.Logger()
	if err != nil {
		return err
	}
	for _, h := range q.Hosts {
		if !client.Suits(h) {
			log.Warn().Str("host", h.Name).Msgf(
				"skipping host %s: it has %s, which is incompatible with this gorun; install the same version there", h.Name, h.Version)
			continue
		}
		o.Reach.Hosts = append(o.Reach.Hosts, h.Name) // even a host without free slots can run a coordinator
		free := h.Free
		switch {
		case s.env.Hosts.Wait > 0: // any host may have free slots by the time the job starts
			o.Hosts = append(o.Hosts, hosts.Host{Name: h.Name, Slots: h.Slots})
			continue
		case !h.Has(o.On):
			continue
		case len(waiting) > 0:
			free = openSlots(open, h.Name)
		}
		s.reserved += h.Free - free
		if free > 0 {
			o.Hosts = append(o.Hosts, hosts.Host{Name: h.Name, Slots: free})
		}
	}
	if len(o.Hosts) == 0 && s.reserved > 0 {
		return s.CheckReserved(0)
	}
	if len(o.Hosts) == 0 {
		text, instead := "no host of the cluster has a free slot for this gorun", ""
		if len(o.On) > 0 {
			text = "no host of the cluster has both the label " + strings.Join(o.On, " and ") + " and a free slot"
		}
		if slices.ContainsFunc(q.Hosts, func(h cluster.HostInfo) bool { return client.Suits(h) && !h.Drained && h.Has(o.On) }) {
			instead = "; with --wait the job starts when enough slots are free"
		}
		return &launcher.Refusal{Status: control.StatusNoHost, Text: text + "; gorun hosts lists the hosts" + instead}
	}
	own, _ := os.Hostname()
	o.Host = "launcher@" + own // the launcher is not a host: this host's ranks are started and counted by its agent
	tracker := newHostTracker(client, s.env.Hosts.Key)
	tracker.labels = o.On
	if s.env.Hosts.Wait > 0 {
		w := &waiter{tracker: tracker, timeout: s.env.Hosts.Wait, spread: o.Spread}
		o.Reach.Queue, tracker.onStartFailure = w, w.recordStartFailure
	}
	o.Reach.Look, o.Reach.Spare, o.Reach.Shrink = tracker.freeHosts, tracker.unreservedHosts, tracker.shrink
	o.Reach.Each, o.Reach.Keep = tracker.agentStarter(o.Detach), tracker.startCoordinator
	o.Reach.Addr, o.Reach.Agents = tracker.addr, sampleAgentAddrs(q.Hosts)
	return s.requireSameVersion()
}

// sampleAgentAddrs returns the addresses of a few of a cluster's agents, separated by commas.
func sampleAgentAddrs(all []cluster.HostInfo) string {
	const enough = 8
	var addrs []string
	for _, h := range all[:min(len(all), enough)] {
		addrs = append(addrs, h.Addr)
	}
	return strings.Join(addrs, ",")
}

// CheckReserved rejects a job without --wait if it would need slots that are reserved for queued jobs.
func (s *Selector) CheckReserved(np int) error {
	open := 0
	for _, h := range s.env.Options.Hosts {
		open += h.Slots
	}
	if s.reserved == 0 || open > 0 && np <= open {
		return nil
	}
	instead := ""
	if open > 0 {
		instead = fmt.Sprintf(", or lower -np to %d", open)
	}
	return &launcher.Refusal{Status: control.StatusTemporary, Text: fmt.Sprintf(
		"free slots: %d, of which %d reserved for queued jobs (see gorun ps); join the queue with --wait%s",
		open+s.reserved, s.reserved, instead)}
}

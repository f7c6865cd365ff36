package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/address"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/platform"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/cluster"
	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/reach"
	"github.com/gorun-ml/gorun/launcher/words"
)

// onPlatform takes the hosts from a platform, where one has started this process. On any node but the
// first it returns when the job has ended.
func (c *command) onPlatform(cmd *cobra.Command) error {
	o := &c.options
	nodes, err := c.findNodes(cmd)
	if err != nil {
		return err
	}
	file := platform.HostFile(os.Environ())
	if started := nodes.Count > 1 || file != "" || cmd.HasParent(); started && o.Checkpoint.Dir != "" && !cmd.Flags().Changed("resume") {
		o.Checkpoint.Resume = true // a platform starts the same command again
	}
	switch {
	case o.Program == "": // which is refused without a wait
		return nil
	case nodes.Count > 1:
		return c.arrive(cmd, nodes)
	case nodes.Count == 0 && file != "":
		return c.byHostFile(cmd, file)
	case !cmd.Flags().Changed("np"):
		o.NP = nodes.Slots
	}
	if nodes.Count == 1 {
		return nil
	}
	return promised("set GORUN_NODES, GORUN_NODE and GORUN_FIRST_NODE on each")
}

// startWithin is how long nodes wait for each other at the start.
func (c *command) startWithin(cmd *cobra.Command) time.Duration {
	if cmd.Flags().Changed("start-timeout") {
		return c.options.StartTimeout
	}
	return platform.ArriveWithin
}

// arrive makes this process one of several nodes.
func (c *command) arrive(cmd *cobra.Command, nodes platform.Nodes) (err error) {
	o := &c.options
	if err := cmp.Or(launcher.Alone(), c.sameVersion()); err != nil {
		return err
	}
	nodes.KeyFile = cmp.Or(c.where.key, nodes.KeyFile)
	a := reach.Arrival{Nodes: nodes, Command: append([]string{o.Program}, o.Args...), Version: o.Version, Cores: cmp.Or(nodes.Slots, launcher.Processors())}
	dir, _ := os.Getwd() // the launch reports a working directory that is gone
	a.Setup = fmt.Sprintf("%q %q %q %q", dir, o.Forward, o.Output, os.Getenv("PYTHON_EXEC"))
	if a.Key, err = platform.ReadKey(nodes.KeyFile); err != nil {
		return &launcher.Refusal{Status: control.StatusAuth, Text: err.Error()}
	}
	log, err := c.logger()
	if err != nil {
		return err
	}
	a.Say, a.Warn = func(line string) { log.Info().Msg(line) }, func(line string) { log.Warn().Msg(line) }
	if o.Quiet {
		a.Say = func(string) {}
	}
	s := shares{nodes: nodes, options: *o}
	if cmd.Flags().Changed("np") {
		if s.options.NP, err = launcher.ParseRanks(c.ranks); err != nil {
			return err
		}
	}
	c.listen()
	if c.waits = nodes.Index > 0; c.waits {
		return c.follow(cmd, a)
	}
	return c.lead(cmd, a, s)
}

// leaveWithin is how long a node's ranks may take to leave or save where the platform sets no deadline.
const leaveWithin = 10 * time.Minute

// replacedWithin is how long a node waits for node 0 to return where giving up would fail the whole job.
// Such a platform either moves node 0 to another machine or ends the job itself.
const replacedWithin = time.Hour

// follow runs ranks for node 0. The first signal has them leave before the platform's deadline; the second ends them.
func (c *command) follow(cmd *cobra.Command, a reach.Arrival) error {
	self, err := os.Executable()
	if err != nil {
		return launcher.Usage(err.Error())
	}
	p, _ := places() // node 0 refuses the job for what is wrong with them
	c.options.Adopt(platform.Places{Grace: p.Grace}, cmd.Flags().Changed)
	within := cmp.Or(c.options.Deadline, max(c.options.Grace, leaveWithin))
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, kill := context.WithCancel(cmd.Context())
	defer kill()
	leave, asked := c.untilSignal(ctx)
	watching.Go(func() {
		<-leave.Done()
		asked()
		select {
		case <-c.signals:
		case <-time.After(within):
		case <-ctx.Done():
		}
		kill()
	})
	n := reach.Node{Arrival: a, Agent: append([]string{self}, jobAgent...), Start: c.startWithin(cmd), Return: c.options.ElasticTimeout}
	if a.Nodes.NoRestarts && !cmd.Flags().Changed("elastic-timeout") {
		n.Return = replacedWithin
	}
	c.options.Verdict = "" // which is node 0's to write, maybe to the same file
	return n.Serve(ctx, leave)
}

// untilSignal is a context that a signal ends, with a refusal for its cause. Once done has returned,
// others get the signals.
func (c *command) untilSignal(parent context.Context) (ctx context.Context, done func()) {
	ctx, cancel := context.WithCancelCause(parent)
	var watching sync.WaitGroup
	watching.Go(func() {
		select {
		case s := <-c.signals:
			n, _ := s.(syscall.Signal) // all are
			cancel(&launcher.Refusal{Status: 128 + int(n), Text: "stopped by " + words.Signal(s)})
		case <-ctx.Done():
		}
	})
	return ctx, func() {
		cancel(nil)
		watching.Wait()
	}
}

// lead waits for the other nodes, and makes them the job's hosts.
func (c *command) lead(cmd *cobra.Command, a reach.Arrival, s shares) error {
	o := &c.options
	bind := address.ToListen(a.Nodes.First)
	if o.BindSet {
		bind = o.Bind
	}
	lobby, err := a.Listen(bind)
	if err != nil {
		return err
	}
	if a.Nodes.KeyFile == "" {
		a.Warn(a.Nodes.Trusted())
	}
	self := hosts.Host{Name: reach.NodeName(0), Slots: a.Cores}
	all := func(others []hosts.Host) []hosts.Host { return s.slots(append([]hosts.Host{self}, others...)) }
	ctx, done := c.untilSignal(cmd.Context())
	others, err := lobby.Gather(ctx, c.startWithin(cmd), func(others []hosts.Host) bool { return s.enough(all(others)) })
	done()
	if stopped := context.Cause(ctx); !errors.Is(stopped, context.Canceled) {
		lobby.Close() // the others wait for who takes this node's place
		return stopped
	}
	c.lobby = lobby
	if err != nil {
		return err
	}
	o.Host, o.Hosts, o.Spread = self.Name, all(others), true
	o.NP, o.MinNP, o.MaxNP = s.ranks(o.Hosts)
	if !o.BindSet && len(o.NICs) == 0 {
		o.Bind, o.BindSet = cmp.Or(lobby.Addr(), ownAddress(bind)), true
	}
	o.Reach = launcher.Reach{
		Each: func(ctx context.Context, names []string, _ []int, config []byte) (launcher.Booted, error) {
			agent, err := lobby.Start(ctx, names[0], config)
			if err != nil {
				return nil, err
			}
			return agent, nil
		},
		Arrived: func() ([]hosts.Host, <-chan struct{}) {
			idle, changed := lobby.Idle()
			return s.slots(idle), changed
		},
	}
	return nil
}

// ownAddress is where nodes will reach node 0, which listens on bind, if none has yet.
func ownAddress(bind string) string {
	switch {
	case bind == "":
		return cluster.OwnAddress(nil)
	case net.ParseIP(bind) == nil:
		return launcher.DefaultBind // localhost
	}
	return bind
}

// dismissNodes has the other nodes end as this one does.
func (c *command) dismissNodes(err error) {
	switch r := (*launcher.Refusal)(nil); {
	case c.lobby == nil:
	case err == nil:
		c.lobby.End(c.status, "")
	case errors.As(err, &r):
		c.lobby.End(r.Status, r.Text)
	default:
		c.lobby.End(statusOf(err), err.Error())
	}
}

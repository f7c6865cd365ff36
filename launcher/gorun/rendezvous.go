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

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/net/address"
	"github.com/gorun-ml/gorun/internal/platform"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/cluster"
	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/reach"
	"github.com/gorun-ml/gorun/launcher/words"
)

// onPlatform takes the job's hosts from the platform, such as Kubernetes, that started this process, if any. On
// every node but node 0, it returns only after the job has ended.
func (c *command) onPlatform(cmd *cobra.Command) error {
	o := &c.options
	nodes, err := c.findNodes(cmd)
	if err != nil {
		return err
	}
	file := platform.HostFile(os.Environ())
	if started := nodes.Count > 1 || file != "" || cmd.HasParent(); started && o.Checkpoint.Dir != "" && !cmd.Flags().Changed("resume") {
		o.Checkpoint.Resume = true // platforms restart a job with the same command line
	}
	switch {
	case o.Program == "": // the caller rejects this, so don't wait for other nodes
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
	return checkSingleNode("set GORUN_NODES, GORUN_NODE and GORUN_FIRST_NODE on each node")
}

// startWithin returns how long nodes wait for each other at startup.
func (c *command) startWithin(cmd *cobra.Command) time.Duration {
	if cmd.Flags().Changed("start-timeout") {
		return c.options.StartTimeout
	}
	return platform.ArriveWithin
}

// arrive connects this node to the other nodes that a platform such as Kubernetes started for the job. Node 0 waits
// for the others (see lead), and they run ranks on its behalf (see follow).
func (c *command) arrive(cmd *cobra.Command, nodes platform.Nodes) (err error) {
	o := &c.options
	if err := cmp.Or(launcher.Alone(), c.sameVersion()); err != nil {
		return err
	}
	nodes.KeyFile = cmp.Or(c.where.key, nodes.KeyFile)
	a := reach.Arrival{Nodes: nodes, Command: append([]string{o.Program}, o.Args...), Version: o.Version, Cores: cmp.Or(nodes.Slots, launcher.Processors())}
	dir, _ := os.Getwd() // a missing working directory is reported at launch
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
	s := nodeSizer{nodes: nodes, options: *o}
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

// leaveWithin is how long a node's ranks may take to leave or checkpoint if the platform sets no deadline.
const leaveWithin = 10 * time.Minute

// replacedWithin is how long a node waits for node 0 to return on platforms where giving up would fail the whole
// job. Such a platform either moves node 0 to another machine or ends the job itself.
const replacedWithin = time.Hour

// follow connects to node 0 and runs the ranks that node 0 assigns to this node, until the job ends. If this
// process receives a termination signal, its ranks leave the job within the platform's grace period. A second
// signal kills them.
func (c *command) follow(cmd *cobra.Command, a reach.Arrival) error {
	self, err := os.Executable()
	if err != nil {
		return launcher.Usage(err.Error())
	}
	p, _ := places() // node 0 reports any error and rejects the job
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
	c.options.Verdict = "" // node 0 writes the verdict, possibly to the same file
	return n.Serve(ctx, leave)
}

// untilSignal returns a context that is canceled by a signal, with a launcher.Refusal as its cause. After done
// returns, signals go to other readers of c.signals.
func (c *command) untilSignal(parent context.Context) (ctx context.Context, done func()) {
	ctx, cancel := context.WithCancelCause(parent)
	var watching sync.WaitGroup
	watching.Go(func() {
		select {
		case s := <-c.signals:
			n, _ := s.(syscall.Signal) // always succeeds
			cancel(&launcher.Refusal{Status: 128 + int(n), Text: "stopped by " + words.Signal(s)})
		case <-ctx.Done():
		}
	})
	return ctx, func() {
		cancel(nil)
		watching.Wait()
	}
}

// lead runs on node 0 of a multi-node job. It waits for the other nodes to connect, and makes them the job's hosts.
func (c *command) lead(cmd *cobra.Command, a reach.Arrival, s nodeSizer) error {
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
		lobby.Close() // the other nodes wait for this node's replacement
		return stopped
	}
	c.rendezvous = lobby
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

// ownAddress returns the address at which other nodes will reach node 0, which listens on bind. It is used if no
// node has connected yet.
func ownAddress(bind string) string {
	switch {
	case bind == "":
		return cluster.OwnAddress(nil)
	case net.ParseIP(bind) == nil:
		return launcher.DefaultBind // localhost
	}
	return bind
}

// dismissNodes, when called on node 0 of a multi-node job, tells the other nodes to exit with this node's status.
// err is the error that the command returned. Elsewhere it does nothing.
func (c *command) dismissNodes(err error) {
	switch r := (*launcher.Refusal)(nil); {
	case c.rendezvous == nil:
	case err == nil:
		c.rendezvous.End(c.status, "")
	case errors.As(err, &r):
		c.rendezvous.End(r.Status, r.Text)
	default:
		c.rendezvous.End(statusOf(err), err.Error())
	}
}

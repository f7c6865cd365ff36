package hostsel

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
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/reach"
	"github.com/gorun-ml/gorun/launcher/words"
)

// usePlatform takes the job's hosts from the platform, such as Kubernetes, that started this process, if any. On
// every node but node 0, it returns only after the job has ended.
func (s *Selector) usePlatform(cmd *cobra.Command) error {
	o := &s.env.Options
	nodes, err := s.findNodes(cmd)
	if err != nil {
		return err
	}
	file := platform.HostFile(os.Environ())
	if started := nodes.Count > 1 || file != "" || cmd.HasParent(); started && o.Checkpoint.Dir != "" {
		c := &o.Checkpoint
		c.OnPlatform, c.Implied = true, !cmd.Flags().Changed("resume")
		c.Resume = c.Resume || c.Implied
	}
	switch {
	case o.Program == "": // the caller rejects this, so don't wait for other nodes
		return nil
	case nodes.Count > 1:
		return s.joinNodes(cmd, nodes)
	case nodes.Count == 0 && file != "":
		return s.useMPIJobHostFile(cmd, file)
	case !cmd.Flags().Changed("np"):
		o.NP = nodes.Slots
	}
	if nodes.Count == 1 {
		return nil
	}
	return checkSingleNode("set GORUN_NODES, GORUN_NODE and GORUN_FIRST_NODE on each node")
}

// startTimeout returns how long nodes wait for each other at startup.
func (s *Selector) startTimeout(cmd *cobra.Command) time.Duration {
	if cmd.Flags().Changed("start-timeout") {
		return s.env.Options.StartTimeout
	}
	return platform.ArriveWithin
}

// joinNodes connects this node to the other nodes that a platform such as Kubernetes started for the job. Node 0 waits
// for the others (see runLeader), and they run ranks on its behalf (see runFollower).
func (s *Selector) joinNodes(cmd *cobra.Command, nodes platform.Nodes) (err error) {
	o := &s.env.Options
	if err := cmp.Or(launcher.Alone(), s.requireSameVersion()); err != nil {
		return err
	}
	nodes.KeyFile = cmp.Or(s.env.Hosts.Key, nodes.KeyFile)
	a := reach.Arrival{Nodes: nodes, Command: append([]string{o.Program}, o.Args...), Version: o.Version, Cores: cmp.Or(nodes.Slots, launcher.Processors())}
	dir, _ := os.Getwd() // a missing working directory is reported at launch
	a.Setup = fmt.Sprintf("%q %q %q %q", dir, o.Forward, o.Output, os.Getenv("PYTHON_EXEC"))
	if a.Key, err = platform.ReadKey(nodes.KeyFile); err != nil {
		return &launcher.Refusal{Status: control.StatusAuth, Text: err.Error()}
	}
	log, err := s.env.Logger()
	if err != nil {
		return err
	}
	a.Say, a.Warn = func(line string) { log.Info().Msg(line) }, func(line string) { log.Warn().Msg(line) }
	if o.Quiet {
		a.Say = func(string) {}
	}
	sizer := nodeSizer{nodes: nodes, options: *o}
	if cmd.Flags().Changed("np") {
		if sizer.options.NP, err = launcher.ParseRanks(s.env.Ranks); err != nil {
			return err
		}
	}
	s.env.Listen()
	if nodes.Index > 0 {
		s.idle = true
		return s.runFollower(cmd, a)
	}
	return s.runLeader(cmd, a, sizer)
}

// leaveTimeout is how long a node's ranks may take to leave or checkpoint if the platform sets no deadline.
const leaveTimeout = 10 * time.Minute

// replacementTimeout is how long the other nodes wait for a lost node 0, which launches the job, to return. It
// applies on platforms that fail the whole job if any node exits with an error. Such a platform either restarts
// node 0 on another machine or ends the job itself.
const replacementTimeout = time.Hour

// runFollower connects to node 0 and runs the ranks that node 0 assigns to this node, until the job ends. If this
// process receives a termination signal, its ranks leave the job within the platform's grace period. A second
// signal kills them.
func (s *Selector) runFollower(cmd *cobra.Command, a reach.Arrival) error {
	self, err := os.Executable()
	if err != nil {
		return launcher.Usage(err.Error())
	}
	p, _ := cli.Places() // node 0 reports any error and rejects the job
	s.env.Options.Adopt(platform.Places{Grace: p.Grace}, cmd.Flags().Changed)
	within := cmp.Or(s.env.Options.Deadline, max(s.env.Options.Grace, leaveTimeout))
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, kill := context.WithCancel(cmd.Context())
	defer kill()
	leave, asked := s.untilSignal(ctx)
	watching.Go(func() {
		<-leave.Done()
		asked()
		select {
		case <-s.env.Signals:
		case <-time.After(within):
		case <-ctx.Done():
		}
		kill()
	})
	n := reach.Node{Arrival: a, Agent: append([]string{self}, JobAgentArgs()...), Start: s.startTimeout(cmd), Return: s.env.Options.ElasticTimeout}
	if a.Nodes.NoRestarts && !cmd.Flags().Changed("elastic-timeout") {
		n.Return = replacementTimeout
	}
	s.env.Options.Verdict = "" // node 0 writes the verdict, possibly to the same file
	return n.Serve(ctx, leave)
}

// untilSignal returns a context that is canceled by a signal, with a launcher.Refusal as its cause. After done
// returns, signals go to other readers of the signal channel.
func (s *Selector) untilSignal(parent context.Context) (ctx context.Context, done func()) {
	ctx, cancel := context.WithCancelCause(parent)
	var watching sync.WaitGroup
	watching.Go(func() {
		select {
		case received := <-s.env.Signals:
			n, _ := received.(syscall.Signal) // always succeeds
			cancel(&launcher.Refusal{Status: 128 + int(n), Text: "stopped by " + words.Signal(received)})
		case <-ctx.Done():
		}
	})
	return ctx, func() {
		cancel(nil)
		watching.Wait()
	}
}

// runLeader runs on node 0 of a multi-node job. It waits for the other nodes to connect, and makes them the job's
// hosts.
func (s *Selector) runLeader(cmd *cobra.Command, a reach.Arrival, sizer nodeSizer) error {
	o := &s.env.Options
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
	all := func(others []hosts.Host) []hosts.Host { return sizer.slots(append([]hosts.Host{self}, others...)) }
	ctx, done := s.untilSignal(cmd.Context())
	others, err := lobby.Gather(ctx, s.startTimeout(cmd), func(others []hosts.Host) bool { return sizer.enough(all(others)) })
	done()
	if stopped := context.Cause(ctx); !errors.Is(stopped, context.Canceled) {
		lobby.Close() // the other nodes wait for this node's replacement
		return stopped
	}
	s.rendezvous = lobby
	if err != nil {
		return err
	}
	o.Host, o.Hosts, o.Spread = self.Name, all(others), true
	o.NP, o.MinNP, o.MaxNP = sizer.ranks(o.Hosts)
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
			return sizer.slots(idle), changed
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

// DismissNodes, when called on node 0 of a multi-node job, tells the other nodes to exit with this node's status.
// err is the error that the command returned. Elsewhere it does nothing.
func (s *Selector) DismissNodes(err error) {
	switch r := (*launcher.Refusal)(nil); {
	case s.rendezvous == nil:
	case err == nil:
		s.rendezvous.End(s.env.Status, "")
	case errors.As(err, &r):
		s.rendezvous.End(r.Status, r.Text)
	default:
		s.rendezvous.End(cli.StatusOf(err), err.Error())
	}
}

package main

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/cluster"
	"github.com/gorun-ml/gorun/launcher/internal/logs"
	"github.com/gorun-ml/gorun/launcher/machine"
	"github.com/gorun-ml/gorun/launcher/steer"
)

func (c *command) agentCommand() *cobra.Command {
	var o cluster.Options
	var labels []string
	var keyFile string
	var job, installs bool
	cmd := &cobra.Command{
		Use: "agent [--join HOST[:PORT],...] [flags]", Short: "Run an agent that adds this host to a cluster",
		Args: arguments(0, 0), DisableFlagsInUseLine: true,
		Long: `Run an agent, which offers this host's slots to the jobs of a cluster until it
is stopped. Each slot runs one rank. Agents discover each other by gossip: pass
any running agent to --join. All agents share a key, which the first creates.`,
		Example: "  gorun agent --join h1 --slots 4",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := launcher.Alone(); err != nil {
				return err
			}
			if job {
				return c.jobAgent(keyFile)
			}
			o.Labels = map[string]string{}
			for _, l := range labels {
				name, value, err := cluster.ParseLabel(l)
				if err != nil {
					return clusterRefusal(err)
				}
				if old, twice := o.Labels[name]; twice {
					return launcher.Usage(fmt.Sprintf("label %s: given twice, as %q and %q", name, old, value))
				}
				o.Labels[name] = value
			}
			if installs {
				log, err := c.logger()
				if err != nil {
					return err
				}
				if err := o.Check(); err != nil {
					return clusterRefusal(err)
				}
				if keyFile != "" && !filepath.IsAbs(keyFile) {
					return launcher.Usage(fmt.Sprintf("--key %s: --install needs an absolute path, because the service runs in another directory", keyFile))
				}
				args := slices.DeleteFunc(slices.Clone(os.Args[1:]), func(a string) bool { return strings.HasPrefix(a, "--install") })
				return install(args, cmp.Or(o.LeaveBound, 15*time.Second), func(line string) { log.Info().Msg(line) })
			}
			return c.agent(cmd, o, keyFile)
		},
	}
	host, _ := os.Hostname()
	f := cmd.Flags()
	f.SortFlags = false
	f.StringSliceVar(&o.Join, "join", nil, "join through the agents at `HOST[:PORT],...`; only one needs to respond")
	f.IntVar(&o.Slots, "slots", launcher.Processors(), "offer `N` slots, each of which runs one rank")
	f.StringArrayVar(&labels, "label", nil, "label this host with `NAME=VALUE`; may be repeated")
	f.StringVar(&o.Name, "name", host, "this host's `NAME`, unique in the cluster")
	f.StringVar(&o.Bind, "bind", "", "listen on this `IP` (default: the address that routes to the other agents)")
	f.IntVar(&o.Port, "port", cluster.DefaultPort, "gossip on port `P` (UDP and TCP) and accept requests on P+1 (TCP); 0 picks free ports")
	durationVar(f, &o.LeaveBound, "grace", 0, "`TIME` for ranks to leave this host when the agent is stopped (default 15s)")
	f.StringVar(&keyFile, "key", "", "read the cluster key from `FILE` (default "+cluster.KeyFile(lookupShort)+")")
	f.BoolVar(&installs, "install", false, "write a systemd service that runs the agent with these flags")
	f.BoolVar(&job, "job", false, "run the ranks of a single job (used by the launcher)")
	_ = f.MarkHidden("job") // the flag exists
	c.logFlags(f)
	return cmd
}

// jobAgent implements gorun agent --job. It reads one job's configuration from standard input and runs that job's
// ranks on this host. keyFile is the path of the cluster key, if any.
func (c *command) jobAgent(keyFile string) error {
	version, err := fullVersion()
	if err != nil {
		return err
	}
	c.listen(syscall.SIGUSR1, syscall.SIGUSR2) // a preemption notice, or Slurm signaling the job
	syscall.CloseOnExec(3)                     // the host's agent passes a lock here, which ranks must not inherit
	stores, storeKey := "", []byte(nil)
	if key, err := cluster.ReadKey(keyFile); err == nil { // without a key, no cluster agent started this process
		stores, storeKey = storesOf(key), key.StoreKey()
	}
	c.status = launcher.JobAgent{
		Stores: stores, StoreKey: storeKey, Version: version,
		Reach:   func() launcher.Reach { return newHostTracker(nil, keyFile).lasting() },
		Environ: os.Environ(), Setenv: os.Setenv, Runtime: steer.RuntimeFolder(os.LookupEnv),
		In: os.Stdin, Out: os.Stdout, Err: os.Stderr, Signals: c.signals,
	}.Run()
	return nil
}

// jobAgentWith returns the command line that starts a job agent with access to the cluster that keyFile belongs to.
func (c *command) jobAgentWith(keyFile string) ([]string, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, launcher.Usage(err.Error())
	}
	if keyFile, err = filepath.Abs(keyFile); err != nil {
		return nil, launcher.Usage(err.Error())
	}
	return append([]string{self}, append(jobAgent, "--key", keyFile)...), nil
}

// agent runs the long-lived cluster agent, which offers this host's slots to jobs. The first signal makes it leave
// the cluster gracefully. A second signal kills its job agents (the child processes that run each job's ranks)
// without a grace period.
func (c *command) agent(cmd *cobra.Command, o cluster.Options, keyFile string) error {
	if keyFile == "" {
		keyFile = cluster.KeyFile(os.LookupEnv)
	}
	log, err := c.logger()
	if err != nil {
		return err
	}
	say := func(line string) { log.Info().Msg(line) }
	key, made, err := cluster.EnsureKey(keyFile)
	if err != nil {
		return clusterRefusal(err)
	}
	if made != "" {
		say(made)
	}
	if o.Bind == "" {
		if o.Bind = cluster.OwnAddress(o.Join); len(o.Join) == 0 && net.ParseIP(o.Bind).IsLoopback() {
			say("this host has no externally reachable address: only local agents can join, unless you set --bind")
		}
	}
	health := machine.Examine(cmd.Context(), os.Environ())
	o.Cores, o.MemoryBytes, o.GPUs = health.UsableCores, health.MemoryBytes, health.GPUs
	if o.Child, err = c.jobAgentWith(keyFile); err != nil {
		return err
	}
	o.Key, o.Version, o.Runtime, o.Log = key, version(), steer.RuntimeFolder(os.LookupEnv), say
	o.Warn = func(line string) { log.Warn().Msg(line) }
	o.Gossip = logs.Library(log, "memberlist")
	o.Runs = ownRuns
	o.Past = func(job string) []byte {
		story, _ := ownPast(job) // on error, another host has the job's events
		return story
	}
	if cache, err := os.UserCacheDir(); err == nil {
		o.Programs = filepath.Join(cache, "gorun", "programs")
	}
	var d *cluster.Daemon
	resumer, err := newResumer(o, keyFile, func() string { return d.Addr() })
	if err != nil {
		return err
	}
	o.Stored = resumer.Answer
	if d, err = cluster.Listen(o); err != nil {
		return clusterRefusal(err)
	}
	ctx, cancel := context.WithCancel(cmd.Context())
	defer cancel()
	var leaving sync.WaitGroup
	defer leaving.Wait()
	resuming, endResuming := context.WithCancel(ctx)
	defer endResuming()
	leaving.Go(func() { resumer.Run(resuming) })
	c.listen()
	over, heard := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(heard)
		stop := func() {
			endResuming()
			leaving.Go(func() {
				d.Leave(ctx)
				cancel()
			})
		}
		for {
			select {
			case s := <-c.signals:
				say(fmt.Sprintf("%v: leaving the cluster", s))
				stop()
				stop = func() {
					cancel()
					d.Kill()
				}
			case <-over:
				return
			}
		}
	}()
	err = d.Serve(ctx)
	close(over)
	<-heard
	_, _ = steer.FindHere(o.Runtime) // removes files left by killed coordinators, since no later job may run here to do so
	return clusterRefusal(err)
}

// lookupShort is an environment lookup for help texts. It maps HOME to "~" and finds no other variable.
func lookupShort(name string) (string, bool) { return "~", name == "HOME" }

// clusterRefusal converts an error from package cluster to a [launcher.Refusal], which carries gorun's exit status.
// It returns nil if err is nil.
func clusterRefusal(err error) error {
	if err == nil {
		return nil
	}
	return &launcher.Refusal{Status: cluster.Status(err), Text: err.Error()}
}

// Package clustercmd implements the commands that set up and examine hosts: agent, hosts and doctor.
package clustercmd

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
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/cmdline"
	"github.com/gorun-ml/gorun/launcher/internal/cli/hostsel"
	"github.com/gorun-ml/gorun/launcher/internal/logs"
	"github.com/gorun-ml/gorun/launcher/machine"
	"github.com/gorun-ml/gorun/launcher/steer"
)

// Commands returns gorun agent, gorun hosts and gorun doctor.
func Commands(env *cli.Env) []*cobra.Command {
	return []*cobra.Command{agentCommand(env), hostsCommand(), doctorCommand(env)}
}

func agentCommand(env *cli.Env) *cobra.Command {
	var o cluster.Options
	var labels []string
	var keyFile, gpus string
	var job, installs bool
	cmd := &cobra.Command{
		Use: "agent [--join HOST[:PORT],...] [flags]", Short: "Run an agent that adds this host to a cluster",
		Args: cmdline.Args(0, 0), DisableFlagsInUseLine: true,
		Long: `Run an agent, which offers this host's slots to the jobs of a cluster until it
is stopped. Each slot runs one rank. Agents discover each other by gossip: pass
any running agent to --join. All agents share a key, which the first creates.`,
		Example: "  gorun agent --join h1 --slots 4",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := launcher.Alone(); err != nil {
				return err
			}
			if job {
				hostsel.RestrictGPUs(gpus)
				return runJobAgent(env, keyFile)
			}
			if !cmd.Flags().Changed("slots") {
				o.Slots = launcher.Processors()
			}
			if !cmd.Flags().Changed("name") {
				o.Name, _ = os.Hostname() // an empty name is refused later
			}
			o.Labels = map[string]string{}
			for _, l := range labels {
				name, value, err := cluster.ParseLabel(l)
				if err != nil {
					return cli.ClusterRefusal(err)
				}
				if old, twice := o.Labels[name]; twice {
					return launcher.Usage(fmt.Sprintf("label %s: given twice, as %q and %q", name, old, value))
				}
				o.Labels[name] = value
			}
			if installs {
				log, err := env.Logger()
				if err != nil {
					return err
				}
				if err := o.Check(); err != nil {
					return cli.ClusterRefusal(err)
				}
				if keyFile != "" && !filepath.IsAbs(keyFile) {
					return launcher.Usage(fmt.Sprintf("--key %s: --install needs an absolute path, because the service runs in another directory", keyFile))
				}
				args := slices.DeleteFunc(slices.Clone(os.Args[1:]), func(a string) bool { return strings.HasPrefix(a, "--install") })
				return install(args, cmp.Or(o.LeaveBound, 15*time.Second), func(line string) { log.Info().Msg(line) })
			}
			return runAgent(env, cmd, o, keyFile)
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.StringSliceVar(&o.Join, "join", nil, "join through the agents at `HOST[:PORT],...`; only one needs to respond")
	f.IntVar(&o.Slots, "slots", 0, "offer `N` slots, each of which runs one rank (default: one per core)")
	f.StringArrayVar(&labels, "label", nil, "label this host with `NAME=VALUE`; may be repeated")
	f.StringVar(&o.Name, "name", "", "this host's `NAME`, unique in the cluster (default: the host name)")
	f.StringVar(&o.Bind, "bind", "", "listen on this `IP` (default: the address that routes to the other agents)")
	f.IntVar(&o.Port, "port", cluster.DefaultPort, "gossip on port `P` (UDP and TCP) and accept requests on P+1 (TCP); 0 picks free ports")
	cmdline.DurationVar(f, &o.LeaveBound, "grace", 0, "`TIME` for ranks to leave this host when the agent is stopped (default 15s)")
	cli.AddKeyFlag(f, &keyFile)
	f.BoolVar(&installs, "install", false, "write a systemd service that runs the agent with these flags")
	f.BoolVar(&job, "job", false, "run the ranks of a single job (used by the launcher)")
	_ = f.MarkHidden("job") // the flag exists
	f.StringVar(&gpus, "job-gpus", "", "with --job, the `GPUS` that a scheduler has assigned (used by the launcher)")
	_ = f.MarkHidden("job-gpus") // the flag exists
	env.AddLogFlags(f)
	return cmd
}

// runJobAgent implements gorun agent --job. It reads one job's configuration from standard input and runs that job's
// ranks on this host. keyFile is the path of the cluster key, if any.
func runJobAgent(env *cli.Env, keyFile string) error {
	version, err := cli.FullVersion()
	if err != nil {
		return err
	}
	env.Listen(syscall.SIGUSR1, syscall.SIGUSR2) // a preemption notice, or Slurm signaling the job
	syscall.CloseOnExec(3)                       // the host's agent passes a lock here, which ranks must not inherit
	stores, storeKey := "", []byte(nil)
	if key, err := cluster.ReadKey(keyFile); err == nil { // without a key, no cluster agent started this process
		stores, storeKey = jobStoreDir(key), key.StoreKey()
	}
	env.Status = launcher.JobAgent{
		Stores: stores, StoreKey: storeKey, Version: version,
		Reach:   func() launcher.Reach { return hostsel.DetachedReach(keyFile) },
		Environ: os.Environ(), Setenv: os.Setenv, Runtime: steer.RuntimeFolder(os.LookupEnv),
		In: os.Stdin, Out: os.Stdout, Err: os.Stderr, Signals: env.Signals,
	}.Run()
	return nil
}

// jobAgentCommandLine returns the command line that starts a job agent with access to the cluster that keyFile belongs
// to.
func jobAgentCommandLine(env *cli.Env, keyFile string) ([]string, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, launcher.Usage(err.Error())
	}
	if keyFile, err = filepath.Abs(keyFile); err != nil {
		return nil, launcher.Usage(err.Error())
	}
	return append([]string{self}, append(hostsel.JobAgentArgs(), "--key", keyFile)...), nil
}

// runAgent runs the long-lived cluster agent, which offers this host's slots to jobs. The first signal makes it leave
// the cluster gracefully. A second signal kills its job agents (the child processes that run each job's ranks)
// without a grace period.
func runAgent(env *cli.Env, cmd *cobra.Command, o cluster.Options, keyFile string) error {
	if keyFile == "" {
		keyFile = cluster.KeyFile(os.LookupEnv)
	}
	log, err := env.Logger()
	if err != nil {
		return err
	}
	say := func(line string) { log.Info().Msg(line) }
	key, made, err := cluster.EnsureKey(keyFile)
	if err != nil {
		return cli.ClusterRefusal(err)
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
	if o.Child, err = jobAgentCommandLine(env, keyFile); err != nil {
		return err
	}
	o.Key, o.Version, o.Runtime, o.Log = key, cli.Version(), steer.RuntimeFolder(os.LookupEnv), say
	o.Warn = func(line string) { log.Warn().Msg(line) }
	o.Gossip = logs.Library(log, "memberlist")
	o.Runs = cli.LocalRuns
	o.Past = func(job string) []byte {
		story, _ := cli.LocalEvents(job) // on error, another host has the job's events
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
		return cli.ClusterRefusal(err)
	}
	ctx, cancel := context.WithCancel(cmd.Context())
	defer cancel()
	var leaving sync.WaitGroup
	defer leaving.Wait()
	resuming, endResuming := context.WithCancel(ctx)
	defer endResuming()
	leaving.Go(func() { resumer.Run(resuming) })
	env.Listen()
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
			case s := <-env.Signals:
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
	return cli.ClusterRefusal(err)
}

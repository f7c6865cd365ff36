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

	"github.com/gorun-ml/gorun/internal/logs"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/cluster"
	"github.com/gorun-ml/gorun/launcher/machine"
	"github.com/gorun-ml/gorun/launcher/steer"
)

func (c *command) agentCommand() *cobra.Command {
	var o cluster.Options
	var labels []string
	var keyFile string
	var job, installs bool
	cmd := &cobra.Command{
		Use: "agent [--join HOST[:PORT],...] [flags]", Short: "Offer this host's slots", Args: arguments(0, 0), DisableFlagsInUseLine: true,
		Long: "Offer this host's slots to the jobs of a cluster, until it is stopped. Agents find each\n" +
			"other by gossip: name any that runs with --join. They share a key, which the first makes.",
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
					return launcher.Usage(fmt.Sprintf("--key %s: with --install give its whole path: a service has another working folder", keyFile))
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
	f.StringSliceVar(&o.Join, "join", nil, "find the others through agents at `HOST[:PORT],...`; one that answers is enough")
	f.IntVar(&o.Slots, "slots", launcher.Processors(), "offer `N` slots, for a rank each")
	f.StringArrayVar(&labels, "label", nil, "tell `NAME=VALUE` of this host; may be repeated")
	f.StringVar(&o.Name, "name", host, "this host's `NAME`, unique in the cluster")
	f.StringVar(&o.Bind, "bind", "", "listen on this `IP` (default: the one that leads to the others)")
	f.IntVar(&o.Port, "port", cluster.DefaultPort, "gossip on port `P`, UDP and TCP; take orders on P+1, TCP; 0: any two")
	durationVar(f, &o.LeaveBound, "grace", 0, "`TIME` for ranks to leave this host when it is asked to end (default 15s)")
	f.StringVar(&keyFile, "key", "", "take the cluster's key from `FILE` (default "+cluster.KeyFile(lookupShort)+")")
	f.BoolVar(&installs, "install", false, "write a service of systemd that runs this agent, with these flags")
	f.BoolVar(&job, "job", false, "serve one job: its launcher starts it so")
	_ = f.MarkHidden("job") // the flag exists
	c.logFlags(f)
	return cmd
}

// jobAgent serves the job whose configuration comes on standard input.
func (c *command) jobAgent(keyFile string) error {
	version, err := fullVersion()
	if err != nil {
		return err
	}
	c.listen(syscall.SIGUSR1, syscall.SIGUSR2) // the host is about to go, or Slurm signals the job
	syscall.CloseOnExec(3)                     // where the host's agent has left a lock that is this process's alone
	stores, storeKey := "", []byte(nil)
	if key, err := cluster.ReadKey(keyFile); err == nil { // else no agent of a cluster has started this process
		stores, storeKey = storesOf(key), key.StoreKey()
	}
	c.status = launcher.JobAgent{
		Stores: stores, StoreKey: storeKey, Version: version, Reach: func() launcher.Reach { return newRoster(nil, keyFile).lasting() }, Environ: os.Environ(), Setenv: os.Setenv, Runtime: steer.RuntimeFolder(os.LookupEnv), In: os.Stdin, Out: os.Stdout, Err: os.Stderr, Signals: c.signals,
	}.Run()
	return nil
}

// jobAgentWith is how job agents are started, which may ask this cluster's agents.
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

// agent offers this host's slots until a signal comes. A second one leaves job agents no
// time to end.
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
			say("this host has no address that others reach: only agents of its own can join, unless --bind names one")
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
		story, _ := ownPast(job) // else another host has it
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
	_, _ = steer.FindHere(o.Runtime) // which removes what killed keepers have left: no further job may come to do it
	return clusterRefusal(err)
}

// lookupShort finds no variable but HOME, as it is written: for help.
func lookupShort(name string) (string, bool) { return "~", name == "HOME" }

// clusterRefusal gives an error of the cluster its status. nil stays nil.
func clusterRefusal(err error) error {
	if err == nil {
		return nil
	}
	return &launcher.Refusal{Status: cluster.Status(err), Text: err.Error()}
}

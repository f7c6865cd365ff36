package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/platform"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/cluster"
	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/reach"
)

// hostFlags holds the flags that select a job's hosts.
type hostFlags struct {
	list, file string
	only       string // --only: the subset of the hosts to start on
	script     string // --discovery-script: a program that prints the hosts
	ssh        string
	join       []string      // agents to query for hosts
	key        string        // path of the cluster key
	wait       time.Duration // how long to wait for free slots; 0 means don't wait
}

// jobAgent holds the arguments that start gorun as a job agent, the process that runs one job's ranks on a host.
var jobAgent = []string{"agent", "--job"}

// named defines the flags for hosts that are reached over ssh: -H, --hostfile and --ssh.
func (w *hostFlags) named(f *pflag.FlagSet) {
	f.StringVarP(&w.list, "host", "H", "", "run on `HOSTS` over ssh, as in h1:4,h2:4")
	f.StringVar(&w.file, "hostfile", "", "read the hosts from `FILE`")
	f.StringVar(&w.ssh, "ssh", "", "connect to hosts with `COMMAND` (default: ssh)")
	_ = f.MarkHidden("ssh") // the flag exists
}

func (w *hostFlags) flags(f *pflag.FlagSet, o *launcher.Options) {
	w.named(f)
	f.StringArrayVarP(&o.Forward, "env", "x", nil, "pass the environment variable `NAME`[=VALUE] to the ranks on all hosts")
	f.StringArrayVar(&o.Files, "file", nil, "copy `PATH` to the ranks' working directory on other hosts")
	f.StringSliceVar(&w.join, "join", nil, "run on the cluster of the agent at `HOST`")
	f.StringSliceVar(&o.NICs, "nic", nil, "listen on the network interface or subnet `NAME` on all hosts")
	f.StringVar(&w.script, "discovery-script", "", "run the program `FILE` to get the list of hosts")
	f.StringArrayVar(&o.On, "on", nil, "with --join, use only hosts with the label `NAME=VALUE`")
	f.Var(waitValue{&w.wait}, "wait", "with --join, queue until slots are free; =TIME sets a timeout")
	f.Lookup("wait").NoOptDefVal = longestWait
	f.StringVar(&w.key, "key", "", "read the cluster key from `FILE`")
	f.StringVar(&w.only, "only", "", "start on this subset of the `HOSTS` and slots, as in h2:1")
	_ = f.MarkHidden("only") // the flag exists
	f.BoolVar(&o.Spread, "spread", false, "spread the ranks over all hosts instead of packing them")
}

// one returns a usage error if more than one of -H, --hostfile, --discovery-script and --join was given.
func (w *hostFlags) one() error {
	var given []string
	for _, x := range []struct {
		flag string
		set  bool
	}{{"-H", w.list != ""}, {"--hostfile", w.file != ""}, {"--discovery-script", w.script != ""}, {"--join", len(w.join) > 0}} {
		if x.set {
			given = append(given, x.flag)
		}
	}
	if len(given) < 2 {
		return nil
	}
	return launcher.Usage(strings.Join(given, " and ") + " cannot be combined")
}

// read returns the hosts given by -H or --hostfile, if any.
func (w *hostFlags) read() (all []hosts.Host, err error) {
	if err := w.one(); err != nil {
		return nil, err
	}
	switch {
	case w.list != "":
		all, err = hosts.ParseList(w.list)
	case w.file != "":
		var text []byte
		if text, err = os.ReadFile(w.file); err == nil {
			all, err = hosts.ParseFile(w.file, text)
		}
	}
	if err != nil {
		return nil, launcher.Usage(strings.TrimPrefix(err.Error(), "open "))
	}
	return all, nil
}

// hosts determines the job's hosts from the flags, or from the scheduler allocation in which gorun is running.
func (c *command) hosts(cmd *cobra.Command) (err error) {
	c.options.BindSet = cmd.Flags().Changed("bind")
	w := &c.where
	if c.options.Hosts, err = w.read(); err != nil {
		return err
	}
	if w.script != "" {
		c.listen()
		if c.options.Hosts, err = launcher.Discover(w.script, c.signals); err != nil {
			return err
		}
	}
	switch {
	case c.options.Detach && len(c.options.Hosts) > 0:
		return launcher.Usage("--detach cannot be combined with -H or --hostfile: a detached job needs hosts that run gorun agent")
	case len(w.join) > 0, c.options.Detach:
		return c.byAgents(cmd.Context())
	case len(c.options.On) > 0:
		return launcher.Usage("--on " + c.options.On[0] + ": requires a cluster; name one of its agents with --join")
	case w.wait > 0:
		return launcher.Usage("--wait: requires a cluster; name one of its agents with --join")
	case len(c.options.Hosts) == 0:
		return c.allocation(cmd)
	}
	return c.bySSH()
}

// remote returns the configuration for running this executable with args on other hosts over ssh.
func (c *command) remote(args []string) (reach.SSH, error) {
	self, err := itself()
	if err != nil {
		return reach.SSH{}, launcher.Usage(err.Error())
	}
	words := c.where.ssh
	if words == "" {
		words = os.Getenv("GORUN_SSH")
	}
	return reach.SSH{Command: strings.Fields(words), Program: self, Args: args}, nil
}

// bySSH configures the job to start its agents over ssh.
func (c *command) bySSH() error {
	ssh, err := c.remote(jobAgent)
	if err != nil {
		return err
	}
	c.options.Reach = launcher.Reach{
		Each: func(ctx context.Context, names []string, _ []int, config []byte) (launcher.Booted, error) {
			a, err := ssh.Start(ctx, names[0], config)
			if err != nil {
				return nil, err
			}
			return a, nil
		},
		Addr:  ssh.Addr,
		Route: routeOf(ssh),
	}
	return c.sameVersion()
}

// routeOf returns a function that resolves host names as ssh does.
func routeOf(ssh reach.SSH) func(host string) launcher.Route {
	return func(host string) (w launcher.Route) {
		w.Host, w.Port, w.Via = ssh.Way(host)
		return w
	}
}

// byAgents configures the job to start through a cluster's agents, on the hosts that have free slots.
func (c *command) byAgents(ctx context.Context) error {
	if err := launcher.Alone(); err != nil {
		return err
	}
	for _, label := range c.options.On {
		if _, _, err := cluster.ParseLabel(label); err != nil {
			return clusterRefusal(fmt.Errorf("--on: %w", err))
		}
	}
	self, err := itself()
	if err != nil {
		return launcher.Usage(err.Error())
	}
	client, err := findCluster(ctx, c.where.join, c.where.key, self)
	if err != nil {
		return err
	}
	o, q := &c.options, client.Queue(ctx)
	waiting, open := q.Line()
	log, err := c.logger()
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
		case c.where.wait > 0: // any host may have free slots by the time the job starts
			o.Hosts = append(o.Hosts, hosts.Host{Name: h.Name, Slots: h.Slots})
			continue
		case !h.Has(o.On):
			continue
		case len(waiting) > 0:
			free = openOn(open, h.Name)
		}
		c.reserved += h.Free - free
		if free > 0 {
			o.Hosts = append(o.Hosts, hosts.Host{Name: h.Name, Slots: free})
		}
	}
	if len(o.Hosts) == 0 && c.reserved > 0 {
		return c.checkReserved(0)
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
	roster := newHostTracker(client, c.where.key)
	roster.on = o.On
	if c.where.wait > 0 {
		w := &waiter{roster: roster, bound: c.where.wait, spread: o.Spread}
		o.Reach.Queue, roster.refused = w, w.refused
	}
	o.Reach.Look, o.Reach.Spare, o.Reach.Shrink = roster.look, roster.spare, roster.shrink
	o.Reach.Each, o.Reach.Keep = roster.each(o.Detach), roster.keep
	o.Reach.Addr, o.Reach.Agents = roster.addr, someAgents(q.Hosts)
	return c.sameVersion()
}

// someAgents returns the addresses of a few of a cluster's agents, separated by commas.
func someAgents(all []cluster.HostInfo) string {
	const enough = 8
	var addrs []string
	for _, h := range all[:min(len(all), enough)] {
		addrs = append(addrs, h.Addr)
	}
	return strings.Join(addrs, ",")
}

// allocation takes the job's hosts from the batch scheduler allocation (such as Slurm's) that this process runs in.
// Outside an allocation, it looks for the nodes of a platform such as Kubernetes.
func (c *command) allocation(cmd *cobra.Command) error {
	a, found, err := hosts.FromScheduler(os.LookupEnv, os.ReadFile)
	_, rank := os.LookupEnv("GORUN_JOB") // a rank is starting a nested job
	switch {
	case err != nil:
		return launcher.Usage(err.Error() + ", or this one alone with -H localhost:N")
	case !found && !rank && c.arrives:
		return c.onPlatform(cmd)
	case !found && !rank:
		return checkSingleNode("run gorun agent on each host and gorun --join HOST on one")
	case !found || len(a.Hosts) == 0:
		return nil
	}
	if a.Tasks > 0 && !rank {
		if c.waits = a.Task > 0; c.waits {
			waitForTask()
			return nil
		}
		if c.exitPipe, err = releaseTasksOnExit(a.Step); err != nil {
			return launcher.Usage(err.Error())
		}
	}
	o := &c.options
	o.Hosts, o.HostsFrom, o.JobID = a.Hosts, a.Source(), jobName(a.JobID)
	if a.Self != "" {
		o.Host = a.Self
	}
	if a.Scheduler != "Slurm" {
		return c.bySSH()
	}
	self, err := itself()
	if err != nil {
		return launcher.Usage(err.Error())
	}
	srun := reach.Srun{Program: self, Args: jobAgent, Environ: os.Environ()}
	o.Reach = launcher.Reach{Components: a.Components, All: func(ctx context.Context, names []string, _ []int, config []byte) (launcher.Booted, error) {
		srun := srun
		srun.Component = a.Components[names[0]]
		a, err := srun.Start(ctx, names, config)
		if err != nil {
			return nil, err
		}
		return a, nil
	}}
	return c.sameVersion()
}

// checkSingleNode returns a usage error, which suggests remedy, if the environment shows that a platform has
// started other nodes for the same job. Without this check, every node would train independently and report
// success.
func checkSingleNode(remedy string) error {
	p, found := platform.Promised(os.Environ(), os.ReadFile)
	switch {
	case !found:
		return nil
	case p.Variable == platform.Ranked:
		return launcher.Usage(p.String() + ": run the program without gorun, since it finds its peers by RANK, " +
			"or train on this host alone with -H localhost:N")
	}
	return launcher.Usage(p.String() + ": " + remedy + ", or train on this host alone with -H localhost:N")
}

// sameVersion makes the job verify that all hosts run this exact gorun executable.
func (c *command) sameVersion() (err error) {
	c.options.Version, err = fullVersion()
	return err
}

// jobName converts a scheduler's job ID for use in a job name: 12345[7].head.example becomes 12345-7.
func jobName(id string) string {
	id, _, _ = strings.Cut(id, ".")
	id = strings.Trim(strings.Map(func(r rune) rune {
		if r < 128 && (unicode.IsLetter(r) || unicode.IsDigit(r)) {
			return r
		}
		return '-'
	}, id), "-")
	return id[:min(len(id), 32)]
}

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

// where is which hosts a job is to use, as typed.
type where struct {
	list, file string
	only       string // of those hosts
	script     string // that prints hosts
	ssh        string
	join       []string      // agents to ask for hosts
	key        string        // file with the cluster's key
	wait       time.Duration // for free slots; 0 for not at all
}

// jobAgent is how gorun is started on other hosts.
var jobAgent = []string{"agent", "--job"}

// named are the flags that name hosts.
func (w *where) named(f *pflag.FlagSet) {
	f.StringVarP(&w.list, "host", "H", "", "on these `HOSTS`, as in h1:4,h2:4, by ssh")
	f.StringVar(&w.file, "hostfile", "", "hosts from `FILE`")
	f.StringVar(&w.ssh, "ssh", "", "`COMMAND` to reach hosts with (default: ssh)")
	_ = f.MarkHidden("ssh") // the flag exists
}

func (w *where) flags(f *pflag.FlagSet, o *launcher.Options) {
	w.named(f)
	f.StringArrayVarP(&o.Forward, "env", "x", nil, "ranks get `NAME`[=VALUE], on other hosts too")
	f.StringArrayVar(&o.Files, "file", nil, "ranks on other hosts find `PATH` in their folder")
	f.StringSliceVar(&w.join, "join", nil, "on hosts that the agent at `HOST` knows of")
	f.StringSliceVar(&o.NICs, "nic", nil, "listen on the interface `NAME`, or a subnet, on all hosts")
	f.StringVar(&w.script, "discovery-script", "", "hosts that the program `FILE` prints")
	f.StringArrayVar(&o.On, "on", nil, "with --join, on hosts that have the label `NAME=VALUE`")
	f.Var(patience{&w.wait}, "wait", "with --join, start when it is this job's turn; =TIME: within TIME")
	f.Lookup("wait").NoOptDefVal = longestWait
	f.StringVar(&w.key, "key", "", "the cluster's key, from `FILE`")
	f.StringVar(&w.only, "only", "", "of all hosts, start on these `HOSTS` and slots, as in h2:1")
	_ = f.MarkHidden("only") // the flag exists
	f.BoolVar(&o.Spread, "spread", false, "use all hosts, where a few have the slots")
}

// one refuses two ways to name hosts at once.
func (w *where) one() error {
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
	return launcher.Usage(strings.Join(given, " and ") + ": choose one of them")
}

// read is the hosts that flags name, none where they don't.
func (w *where) read() (all []hosts.Host, err error) {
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

// hosts takes the hosts from flags, or from the scheduler in whose allocation gorun runs.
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
		return launcher.Usage("--detach and -H or --hostfile: choose one: a detached job is left to hosts that run gorun agent")
	case len(w.join) > 0, c.options.Detach:
		return c.byAgents(cmd.Context())
	case len(c.options.On) > 0:
		return launcher.Usage("--on " + c.options.On[0] + ": chooses among the hosts of a cluster: name one of its agents with --join")
	case w.wait > 0:
		return launcher.Usage("--wait: waits for the slots of a cluster: name one of its agents with --join")
	case len(c.options.Hosts) == 0:
		return c.allocation(cmd)
	}
	return c.bySSH()
}

// remote is how this gorun is run on hosts by ssh.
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

// bySSH has agents started by ssh.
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

// routeOf is where names lead by ssh.
func routeOf(ssh reach.SSH) func(host string) launcher.Route {
	return func(host string) (w launcher.Route) {
		w.Host, w.Port, w.Via = ssh.Way(host)
		return w
	}
}

// byAgents has the agents of a cluster start job agents, on the hosts with free slots.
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
	client, err := find(ctx, c.where.join, c.where.key, self)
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
			log.Warn().Str("host", h.Name).Msgf("host %s is left out: it has %s, which takes no jobs of this one: install the same there", h.Name, h.Version)
			continue
		}
		o.Reach.Hosts = append(o.Reach.Hosts, h.Name) // which may keep the job all the same
		free := h.Free
		switch {
		case c.where.wait > 0: // until then all of them are possible
			o.Hosts = append(o.Hosts, hosts.Host{Name: h.Name, Slots: h.Slots})
			continue
		case !h.Has(o.On):
			continue
		case len(waiting) > 0:
			free = openOn(open, h.Name)
		}
		c.kept += h.Free - free
		if free > 0 {
			o.Hosts = append(o.Hosts, hosts.Host{Name: h.Name, Slots: free})
		}
	}
	if len(o.Hosts) == 0 && c.kept > 0 {
		return c.yields(0)
	}
	if len(o.Hosts) == 0 {
		text, instead := "no host of the cluster has a free slot for this gorun", ""
		if len(o.On) > 0 {
			text = "no host of the cluster has both the label " + strings.Join(o.On, " and ") + " and a free slot"
		}
		if slices.ContainsFunc(q.Hosts, func(h cluster.HostInfo) bool { return client.Suits(h) && !h.Drained && h.Has(o.On) }) {
			instead = "; with --wait the job starts when there are enough"
		}
		return &launcher.Refusal{Status: control.StatusNoHost, Text: text + ": gorun hosts shows them" + instead}
	}
	own, _ := os.Hostname()
	o.Host = "launcher@" + own // this host's ranks belong to its agent, which counts them
	roster := newRoster(client, c.where.key)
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

// allocation takes the hosts from a scheduler, where one has given some to this process.
func (c *command) allocation(cmd *cobra.Command) error {
	a, found, err := hosts.FromScheduler(os.LookupEnv, os.ReadFile)
	_, rank := os.LookupEnv("GORUN_JOB") // which starts a job of its own
	switch {
	case err != nil:
		return launcher.Usage(err.Error() + ", or this one alone with -H localhost:N")
	case !found && !rank && c.arrives:
		return c.onPlatform(cmd)
	case !found && !rank:
		return promised("run gorun agent on each and gorun --join HOST on one")
	case !found || len(a.Hosts) == 0:
		return nil
	}
	if a.Tasks > 0 && !rank {
		if c.waits = a.Task > 0; c.waits {
			waitForTask()
			return nil
		}
		if c.vigil, err = watchOver(a.Step); err != nil {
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

// promised refuses to train on this host alone where a platform has started others for the same
// job: each of them would do so, and report success.
func promised(remedy string) error {
	p, found := platform.Promised(os.Environ(), os.ReadFile)
	switch {
	case !found:
		return nil
	case p.Variable == platform.Ranked:
		return launcher.Usage(p.String() + ": run the program without gorun, since it finds the others by RANK, or train on this host alone with -H localhost:N")
	}
	return launcher.Usage(p.String() + ": " + remedy + ", or train on this host alone with -H localhost:N")
}

// sameVersion has other hosts prove that their gorun is this one.
func (c *command) sameVersion() (err error) {
	c.options.Version, err = fullVersion()
	return err
}

// jobName is a scheduler's job ID as part of a job's name: 12345[7].head.example is 12345-7.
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

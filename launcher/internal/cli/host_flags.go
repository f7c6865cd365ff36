package cli

import (
	"os"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/internal/cli/cmdline"
)

// HostFlags holds the flags that select a job's hosts. Package hostsel acts on them.
type HostFlags struct {
	List   string        // -H: hosts to reach over ssh
	File   string        // --hostfile: a file that lists such hosts
	Only   string        // --only: the subset of the hosts to start on
	Script string        // --discovery-script: a program that prints the hosts
	SSH    string        // --ssh: the remote shell
	Join   []string      // --join: agents to query for hosts
	Key    string        // --key: the path of the cluster key
	Wait   time.Duration // --wait: how long to wait for free slots; 0 means don't wait
}

// AddSSHFlags defines the flags for hosts that are reached over ssh: -H, --hostfile and --ssh.
func (w *HostFlags) AddSSHFlags(f *pflag.FlagSet) {
	f.StringVarP(&w.List, "host", "H", "", "run on `HOSTS` over ssh, as in h1:4,h2:4")
	f.StringVar(&w.File, "hostfile", "", "read the hosts from `FILE`")
	f.StringVar(&w.SSH, "ssh", "", "connect to hosts with `COMMAND` (default: ssh)")
	_ = f.MarkHidden("ssh") // the flag exists
}

// AddFlags defines all flags that select hosts. Those that the launcher itself interprets are parsed into o.
func (w *HostFlags) AddFlags(f *pflag.FlagSet, o *launcher.Options) {
	w.AddSSHFlags(f)
	f.StringArrayVarP(&o.Forward, "env", "x", nil, "pass the environment variable `NAME`[=VALUE] to the ranks on all hosts")
	f.StringArrayVar(&o.Files, "file", nil, "copy `PATH` to the ranks' working directory on other hosts")
	f.StringSliceVar(&w.Join, "join", nil, "run on the cluster of the agent at `HOST`")
	f.StringSliceVar(&o.NICs, "nic", nil, "listen on the network interface or subnet `NAME` on all hosts")
	f.StringVar(&w.Script, "discovery-script", "", "run the program `FILE` to get the list of hosts")
	f.StringArrayVar(&o.On, "on", nil, "with --join, use only hosts with the label `NAME=VALUE`")
	cmdline.WaitVar(f, &w.Wait, "with --join, queue until slots are free; =TIME sets a timeout")
	f.StringVar(&w.Key, "key", "", "read the cluster key from `FILE`")
	f.StringVar(&w.Only, "only", "", "start on this subset of the `HOSTS` and slots, as in h2:1")
	_ = f.MarkHidden("only") // the flag exists
	f.BoolVar(&o.Spread, "spread", false, "spread the ranks over all hosts instead of packing them")
}

// CheckExclusive returns a usage error if more than one of -H, --hostfile, --discovery-script and --join was given.
func (w *HostFlags) CheckExclusive() error {
	var given []string
	for _, x := range []struct {
		flag string
		set  bool
	}{{"-H", w.List != ""}, {"--hostfile", w.File != ""}, {"--discovery-script", w.Script != ""}, {"--join", len(w.Join) > 0}} {
		if x.set {
			given = append(given, x.flag)
		}
	}
	if len(given) < 2 {
		return nil
	}
	return launcher.Usage(strings.Join(given, " and ") + " cannot be combined")
}

// Listed returns the hosts given by -H or --hostfile, if any.
func (w *HostFlags) Listed() (all []hosts.Host, err error) {
	if err := w.CheckExclusive(); err != nil {
		return nil, err
	}
	switch {
	case w.List != "":
		all, err = hosts.ParseList(w.List)
	case w.File != "":
		var text []byte
		if text, err = os.ReadFile(w.File); err == nil {
			all, err = hosts.ParseFile(w.File, text)
		}
	}
	if err != nil {
		return nil, launcher.Usage(strings.TrimPrefix(err.Error(), "open "))
	}
	return all, nil
}

package jobcmd

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/internal/sys/access"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/cluster"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/presence"
	"github.com/gorun-ml/gorun/launcher/queue"
	"github.com/gorun-ml/gorun/launcher/steer"
)

// A jobFinder locates jobs on this host and in its cluster.
type jobFinder struct {
	join []string // agents to query; if empty, this host's agent, if any
	key  string   // path of the cluster key

	client *cluster.Client // set when the all method finds a cluster; otherwise nil
	found  []steer.Found   // the result of the last call to the all method
}

func (l *jobFinder) flags(f *pflag.FlagSet) {
	f.SortFlags = false
	f.StringSliceVar(&l.join, "join", nil, "look for jobs in the cluster of the agent at `HOST[:PORT],...`")
	cli.AddKeyFlag(f, &l.key)
}

// hasCluster reports whether there is an agent to query: one given with --join, or any user's agent on this host.
func (l *jobFinder) hasCluster() bool {
	if len(l.join) > 0 || cluster.Here(steer.RuntimeFolder(os.LookupEnv)) {
		return true
	}
	key, err := cluster.ReadKey(cmp.Or(l.key, cluster.KeyFile(os.LookupEnv)))
	return err == nil && cluster.Shared(key)
}

// all returns the jobs on this host and on the other hosts of its cluster. It reports unresponsive hosts on
// standard error.
func (l *jobFinder) all(cmd *cobra.Command) ([]steer.Found, error) {
	runtime := steer.RuntimeFolder(os.LookupEnv)
	jobs, err := steer.FindHere(runtime)
	if err != nil {
		return nil, &launcher.Refusal{Status: 1, Text: err.Error()}
	}
	l.found = jobs
	say := func(err error) { _, _ = fmt.Fprintf(cmd.ErrOrStderr(), "gorun: %v\n", err) } // nowhere to report a write error
	if !l.hasCluster() {
		if uid, found := presence.OtherUser(); found && len(jobs) == 0 {
			say(fmt.Errorf("cannot look for the cluster's jobs: user %s runs an agent here, and you have no usable key for it: "+
				"ask for its cluster.key, and name your copy (mode 600) with --key", access.Name(uid)))
		}
		return jobs, nil
	}
	client, err := cli.FindCluster(cmd.Context(), l.join, l.key, "")
	if err != nil {
		if len(l.join) > 0 {
			return nil, err
		}
		say(fmt.Errorf("cannot look for jobs on other hosts: %w", err))
		return jobs, nil
	}
	l.client = client
	others, missing := client.Jobs(cmd.Context())
	for _, err := range missing {
		say(err)
	}
	own := ownAddresses()
	var found []steer.Found
	for _, j := range others {
		found = append(found, steer.Found{Entry: j.Entry, Host: j.Host, Here: own[j.Addr]})
	}
	l.found = steer.Add(jobs, found)
	return l.found, nil
}

// waiting returns the jobs that are queued for slots and whose names start with prefix. It queries the cluster that
// an earlier call of the method all has found.
func (l *jobFinder) waiting(ctx context.Context, prefix string) []queue.Turn {
	if l.client == nil {
		return nil
	}
	return slices.DeleteFunc(l.client.Queue(ctx).Turns(), func(t queue.Turn) bool { return !strings.HasPrefix(t.Job, prefix) })
}

// one returns the job that matches a name or name prefix. If name is the full name of a job on this host, other
// hosts are not queried.
func (l *jobFinder) one(cmd *cobra.Command, name string) (steer.Found, error) {
	here, err := steer.FindHere(steer.RuntimeFolder(os.LookupEnv))
	if err == nil {
		for _, f := range here {
			if f.Job == name {
				return f, nil
			}
		}
	}
	all, err := l.all(cmd)
	if err != nil {
		return steer.Found{}, err
	}
	f, err := steer.Pick(all, name)
	if err != nil && len(steer.Match(all, name)) == 0 {
		err = cmp.Or(l.notRunning(cmd.Context(), name), err)
	}
	return f, err
}

// notRunning returns an error if the named job is waiting for slots or waiting to resume, and otherwise nil.
func (l *jobFinder) notRunning(ctx context.Context, name string) error {
	if turns := l.waiting(ctx, name); len(turns) > 0 {
		return launcher.Usage(fmt.Sprintf("job %s has not started and is waiting for slots; gorun ps shows its position in the queue", turns[0].Job))
	}
	if jobs := l.interrupted(ctx, name); len(jobs) > 0 {
		return launcher.Usage(fmt.Sprintf("job %s %s", jobs[0].Job, jobs[0]))
	}
	return nil
}

// pastEvents returns the event log of a job that has ended or was interrupted, from this host or another host of the
// cluster.
func (l *jobFinder) pastEvents(cmd *cobra.Command, name string) (story []byte, err error) {
	if story, err = cli.LocalEvents(name); err == nil {
		return story, nil
	}
	if l.hasCluster() {
		if client, missing := cli.FindCluster(cmd.Context(), l.join, l.key, ""); missing == nil {
			story = client.Past(cmd.Context(), name)
		}
	}
	if len(story) == 0 {
		story = l.interruptedEvents(cmd.Context(), name)
	}
	if len(story) > 0 {
		return story, nil
	}
	return nil, err
}

// oneJob checks that there is exactly one JOB argument.
func oneJob(cmd *cobra.Command, args []string) error {
	if len(args) != 1 || args[0] == "" { // an empty prefix would match every job
		return launcher.Usage(fmt.Sprintf("gorun %s: want one JOB, as shown by gorun ps", cmd.Name()))
	}
	return nil
}

// jobNames provides shell completion for JOB.
func jobNames(_ *cobra.Command, args []string, _ string) (names []string, _ cobra.ShellCompDirective) {
	here, err := steer.FindHere(steer.RuntimeFolder(os.LookupEnv))
	if err == nil && len(args) == 0 {
		for _, f := range here {
			names = append(names, f.Job)
		}
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}

func ownAddresses() map[string]bool {
	own := map[string]bool{}
	addrs, _ := net.InterfaceAddrs() // on error, every host is treated as remote
	for _, a := range addrs {
		if n, ok := a.(*net.IPNet); ok {
			own[n.IP.String()] = true
		}
	}
	return own
}

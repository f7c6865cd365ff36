package main

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"os/user"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/cluster"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/queue"
	"github.com/gorun-ml/gorun/launcher/steer"
)

// jobFinder is where a command looks for jobs.
type jobFinder struct {
	join []string // agents to ask; none for the one of this host, if it has one
	key  string   // file with the cluster's key

	client *cluster.Client // once all has found the cluster; nil for none
	found  []steer.Found   // the jobs that ran there then
}

func (l *jobFinder) flags(f *pflag.FlagSet) {
	f.SortFlags = false
	f.StringSliceVar(&l.join, "join", nil, "ask the agent at `HOST[:PORT],...` for jobs of its cluster")
	f.StringVar(&l.key, "key", "", "take the cluster's key from `FILE` (default "+cluster.KeyFile(lookupShort)+")")
}

// hasCluster reports whether there is an agent to ask: one that was named, or one of any user on this host.
func (l *jobFinder) hasCluster() bool {
	if len(l.join) > 0 || cluster.Here(steer.RuntimeFolder(os.LookupEnv)) {
		return true
	}
	key, err := cluster.ReadKey(cmp.Or(l.key, cluster.KeyFile(os.LookupEnv)))
	return err == nil && cluster.Shared(key)
}

// all is the jobs of this host, and of its cluster's others. Hosts that don't answer are
// named on standard error.
func (l *jobFinder) all(cmd *cobra.Command) ([]steer.Found, error) {
	runtime := steer.RuntimeFolder(os.LookupEnv)
	jobs, err := steer.FindHere(runtime)
	if err != nil {
		return nil, &launcher.Refusal{Status: 1, Text: err.Error()}
	}
	l.found = jobs
	if !l.hasCluster() {
		return jobs, nil
	}
	say := func(err error) { _, _ = fmt.Fprintf(cmd.ErrOrStderr(), "gorun: %v\n", err) } // there is nowhere else to say it
	client, err := find(cmd.Context(), l.join, l.key, "")
	if err != nil {
		if len(l.join) > 0 {
			return nil, err
		}
		say(fmt.Errorf("jobs of other hosts aren't looked for: %w", err))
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

// waiting is who waits for slots of the cluster whose jobs were looked for: those whose job's name begins
// so.
func (l *jobFinder) waiting(ctx context.Context, prefix string) []queue.Turn {
	if l.client == nil {
		return nil
	}
	return slices.DeleteFunc(l.client.Queue(ctx).Turns(), func(t queue.Turn) bool { return !strings.HasPrefix(t.Job, prefix) })
}

// one is the job that a name, or the beginning of one, means. A whole name of this host's is
// not looked for elsewhere.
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
		err = cmp.Or(l.unbegun(cmd.Context(), name), err)
	}
	return f, err
}

// unbegun refuses a job that waits for slots or waits to resume; nil if none of the name does.
func (l *jobFinder) unbegun(ctx context.Context, name string) error {
	if turns := l.waiting(ctx, name); len(turns) > 0 {
		return launcher.Usage(fmt.Sprintf("job %s waits for slots, and has not begun: gorun ps shows its place", turns[0].Job))
	}
	if jobs := l.interrupted(ctx, name); len(jobs) > 0 {
		return launcher.Usage(fmt.Sprintf("job %s %s", jobs[0].Job, jobs[0]))
	}
	return nil
}

// past is the story of a job that has ended or was interrupted, from this host or another of the cluster.
func (l *jobFinder) past(cmd *cobra.Command, name string) (story []byte, err error) {
	if story, err = ownPast(name); err == nil {
		return story, nil
	}
	if l.hasCluster() {
		if client, missing := find(cmd.Context(), l.join, l.key, ""); missing == nil {
			story = client.Past(cmd.Context(), name)
		}
	}
	if len(story) == 0 {
		story = l.interruptedStory(cmd.Context(), name)
	}
	if len(story) > 0 {
		return story, nil
	}
	return nil, err
}

// ownPast is what this host keeps of it.
func ownPast(name string) ([]byte, error) {
	file, err := journal.PastJob(journal.StateFolder(os.LookupEnv), name)
	if err != nil {
		return nil, err
	}
	return os.ReadFile(file)
}

// oneJob wants exactly one argument, and says so to people.
func oneJob(cmd *cobra.Command, args []string) error {
	if len(args) != 1 || args[0] == "" { // which all names begin with
		return launcher.Usage(fmt.Sprintf("gorun %s: want one JOB, as gorun ps names it", cmd.Name()))
	}
	return nil
}

// jobNames completes JOB.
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
	addrs, _ := net.InterfaceAddrs() // without them, hosts are taken for others
	for _, a := range addrs {
		if n, ok := a.(*net.IPNet); ok {
			own[n.IP.String()] = true
		}
	}
	return own
}

// myself is who calls this command, for people.
func myself() string {
	host, _ := os.Hostname()
	return account() + "@" + host
}

func account() string {
	if u, err := user.Current(); err == nil && u.Username != "" {
		return u.Username
	}
	return fmt.Sprintf("user %d", os.Getuid())
}

// person is whose jobs this command starts, for those who share a cluster: several people may have one
// account, as in containers.
func person() string { return cmp.Or(os.Getenv("GORUN_USER"), account()) }

package jobcmd

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/cmdline"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/steer"
	"github.com/gorun-ml/gorun/launcher/view/runs"
	"github.com/gorun-ml/gorun/launcher/words"
)

func runsCommand() *cobra.Command {
	var asJSON bool
	var last int
	var finder jobFinder
	cmd := &cobra.Command{
		Use: "runs [--json] [--last N] [--join HOST[:PORT],...]", Short: "List the run history", Args: cmdline.Args(0, 0), DisableFlagsInUseLine: true,
		Long: `List the jobs that have run training steps on this host and its cluster, newest
first, with their state, steps, time, mean loss in the last epoch, code version
and settings. Use gorun compare to see how runs differ.`,
		Example: "  gorun runs --last 5",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if last < 0 {
				return launcher.Usage(fmt.Sprintf("--last %d: want a number of runs, or 0 for all", last))
			}
			all, err := finder.runs(cmd)
			if err != nil {
				return err
			}
			shown := all
			if last > 0 && (!asJSON || cmd.Flags().Changed("last")) {
				shown = all[:min(last, len(all))]
			}
			switch {
			case asJSON:
				return json.NewEncoder(cmd.OutOrStdout()).Encode(append([]runs.Summary{}, shown...))
			case len(all) == 0:
				cmd.PrintErrln("gorun: no runs recorded yet; every job that runs training steps is recorded")
				return nil
			}
			if err := runs.WriteList(cmd.OutOrStdout(), shown, time.Local); err != nil {
				return err
			}
			if len(shown) < len(all) {
				cmd.PrintErrf("gorun: %s not shown; --last 0 lists all\n", words.Plural(len(all)-len(shown), "older run"))
			}
			return nil
		},
	}
	finder.flags(cmd.Flags())
	cmd.Flags().IntVar(&last, "last", 20, "list only the newest `N` runs; 0 lists all, as does --json without this flag")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

// runs returns the runs recorded on this host and the other hosts of its cluster, newest first.
func (l *jobFinder) runs(cmd *cobra.Command) ([]runs.Summary, error) {
	jobs, err := l.all(cmd)
	if err != nil {
		return nil, err
	}
	all := runs.List(journal.StateFolder(os.LookupEnv))
	if l.client != nil {
		for _, index := range l.client.Runs(cmd.Context(), "") {
			all = append(all, runs.ParseIndex(bytes.NewReader(index))...)
		}
	}
	all = runs.Merge(all)
	for i, s := range all {
		if s.State == runs.Unfinished && slices.ContainsFunc(jobs, func(f steer.Found) bool { return f.Job == s.Job }) {
			all[i].State = runs.Running
		}
	}
	return all, nil
}

// run returns the settings and metrics of the recorded run whose job name equals or starts with name. all lists the
// candidate runs. If several hosts have a record of the run, it uses the most complete one.
func (l *jobFinder) run(cmd *cobra.Command, all []runs.Summary, name string) (run runs.Kept, err error) {
	like := slices.DeleteFunc(slices.Clone(all), func(s runs.Summary) bool { return name == "" || !strings.HasPrefix(s.Job, name) })
	if at := slices.IndexFunc(like, func(s runs.Summary) bool { return s.Job == name }); at >= 0 {
		like = like[at : at+1]
	}
	switch {
	case len(like) == 0:
		return run, words.Refuse("job %s: no such run; gorun runs lists the recorded runs", words.Line(name))
	case len(like) > 1:
		return run, words.Refuse("job %s: matches %d runs; use a longer prefix", name, len(like))
	}
	want := like[0]
	files := [][]byte{cli.LocalRuns(want.Job, 0)}
	if l.client != nil {
		files = append(files, l.client.Runs(cmd.Context(), want.Job)...)
	}
	for _, file := range files {
		if k, err := runs.Parse(file); err == nil && k.Started.Equal(want.Started) && (run.Job == "" || runs.Fuller(k.Summary, run.Summary) > 0) {
			run = k
		}
	}
	switch {
	case run.Job == "":
		return run, &launcher.Refusal{Status: 1, Text: fmt.Sprintf("job %s: cannot read its metrics: the file is damaged or its host is not responding", want.Job)}
	case run.State == runs.Unfinished:
		run.State = want.State
	}
	return run, nil
}

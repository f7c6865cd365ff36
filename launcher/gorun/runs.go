package main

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
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/steer"
	"github.com/gorun-ml/gorun/launcher/view/runs"
	"github.com/gorun-ml/gorun/launcher/words"
)

func runsCommand() *cobra.Command {
	var asJSON bool
	var last int
	var look jobFinder
	cmd := &cobra.Command{
		Use: "runs [--json] [--last N] [--join HOST[:PORT],...]", Short: "List the runs that are kept", Args: arguments(0, 0), DisableFlagsInUseLine: true,
		Long: "List the jobs that have done steps, here and on the hosts of the cluster, the newest first:\n" +
			"state, steps, time, the last epoch's mean loss, code version and settings.\n" +
			"gorun compare shows how some of them differ.",
		Example: "  gorun runs --last 5",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if last < 0 {
				return launcher.Usage(fmt.Sprintf("--last %d: want a number of runs, or 0 for all", last))
			}
			all, err := look.runs(cmd)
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
				cmd.PrintErrln("gorun: no runs are kept yet: every job that does steps leaves one")
				return nil
			}
			if err := runs.WriteList(cmd.OutOrStdout(), shown, time.Local); err != nil {
				return err
			}
			if len(shown) < len(all) {
				cmd.PrintErrf("gorun: and %s: --last 0 lists all\n", words.Plural(len(all)-len(shown), "older run"))
			}
			return nil
		},
	}
	look.flags(cmd.Flags())
	cmd.Flags().IntVar(&last, "last", 20, "only the newest `N`; 0, and the default with --json: all")
	cmd.Flags().BoolVar(&asJSON, "json", false, "for machines")
	return cmd
}

// runs is those that this host keeps, and the others of its cluster, the newest first.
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

// run is the one of some runs that a name, or the beginning of one, means. It comes from the host that knows most of it.
func (l *jobFinder) run(cmd *cobra.Command, all []runs.Summary, name string) (run runs.Kept, err error) {
	like := slices.DeleteFunc(slices.Clone(all), func(s runs.Summary) bool { return name == "" || !strings.HasPrefix(s.Job, name) })
	if at := slices.IndexFunc(like, func(s runs.Summary) bool { return s.Job == name }); at >= 0 {
		like = like[at : at+1]
	}
	switch {
	case len(like) == 0:
		return run, words.Refuse("job %s: no run of that name is kept: gorun runs lists those that are", words.Line(name))
	case len(like) > 1:
		return run, words.Refuse("job %s: %d runs have a name like that: write more of it", name, len(like))
	}
	want := like[0]
	files := [][]byte{ownRuns(want.Job, 0)}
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
		return run, &launcher.Refusal{Status: 1, Text: fmt.Sprintf("job %s: its curves can't be read: the file is damaged, or its host doesn't answer", want.Job)}
	case run.State == runs.Unfinished:
		run.State = want.State
	}
	return run, nil
}

// ownRuns is what this host keeps of a job, or with no job its list of runs in so many bytes.
func ownRuns(job string, room int) []byte {
	state := journal.StateFolder(os.LookupEnv)
	if job == "" {
		return runs.Index(state, room)
	}
	if !slices.Contains(runs.Names(state), job) {
		return nil
	}
	file, _ := runs.File(state, job) // else another host has it
	return file
}

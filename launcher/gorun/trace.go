package main

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/steer"
	"github.com/gorun-ml/gorun/launcher/trace"
	"github.com/gorun-ml/gorun/launcher/words"
)

func traceCommand() *cobra.Command {
	var output string
	var look jobFinder
	cmd := &cobra.Command{
		Use: "trace [-o FILE] [--join HOST[:PORT],...] {JOB|DIR}", Short: "Write what a job's ranks did lately, for Perfetto", Args: oneJob, DisableFlagsInUseLine: true, ValidArgsFunction: jobNames,
		Long: "Write what all ranks of a job did lately, on one clock, in Chrome's trace format, which\n" +
			"Perfetto opens: steps and their parts, buckets, waits, saves, generations.\n" +
			"JOB runs, or has left flight records at a failure; DIR, with a dot or a slash in its name,\n" +
			"has the flight records of a job.",
		Example: "  gorun trace 7f3a -o trace.json",
		RunE: func(cmd *cobra.Command, args []string) error {
			j, err := look.flights(cmd, args[0])
			if err != nil {
				return err
			}
			var text bytes.Buffer
			summary, err := trace.Write(&text, j)
			if err != nil {
				return err
			}
			if output == "-" {
				_, err = cmd.OutOrStdout().Write(text.Bytes())
			} else {
				err = os.WriteFile(output, text.Bytes(), 0o644)
			}
			if err != nil {
				return refused("trace: -o "+output, words.Reason(err))
			}
			_, err = fmt.Fprintf(cmd.ErrOrStderr(), "gorun: %s: %s\n", output, traced(j, summary))
			return err
		},
	}
	cmd.Flags().StringVarP(&output, "output", "o", "trace.json", "write it to `FILE`; - for standard output")
	look.flags(cmd.Flags())
	return cmd
}

// flights is what the ranks did of a job that runs or has ended, or what a folder has of it.
func (l *jobFinder) flights(cmd *cobra.Command, name string) (trace.Job, error) {
	if strings.ContainsAny(name, "./") {
		return steer.TraceFolder(name)
	}
	state := journal.StateFolder(os.LookupEnv)
	f, err := l.one(cmd, name)
	if err == nil {
		return steer.Trace(cmd.Context(), f, state)
	}
	story, missing := l.past(cmd, name)
	if missing != nil {
		return trace.Job{}, err
	}
	return steer.TracePast(name, bytes.NewReader(story), state)
}

// mostNamed ranks are named of those that a trace lacks.
const mostNamed = 8

// traced says what a trace has, and lacks.
func traced(j trace.Job, s trace.Summary) string {
	line := words.Moment(s.Seconds) + " of " + words.Plural(len(s.Ranks), "rank")
	if j.Left {
		line = "the records left at a failure: " + line
	}
	if s.Last > 0 {
		line += fmt.Sprintf(", steps %d to %d", s.First, s.Last)
	}
	newest := j.Flights[0].Head
	for _, f := range j.Flights {
		if f.Head.Generation > newest.Generation {
			newest = f.Head
		}
	}
	var lacks []string
	for rank := 0; rank < newest.Size && len(lacks) <= mostNamed; rank++ {
		if _, has := slices.BinarySearch(s.Ranks, rank); !has {
			lacks = append(lacks, fmt.Sprint(rank))
		}
	}
	if len(lacks) > mostNamed {
		lacks[mostNamed] = "…"
	}
	if len(lacks) > 0 {
		line += "; no record of rank " + strings.Join(lacks, ", ")
	}
	return line + ": open it at ui.perfetto.dev"
}

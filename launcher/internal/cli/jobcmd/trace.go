package jobcmd

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/steer"
	"github.com/gorun-ml/gorun/launcher/trace"
	"github.com/gorun-ml/gorun/launcher/words"
)

func traceCommand() *cobra.Command {
	var output string
	var finder jobFinder
	cmd := &cobra.Command{
		Use: "trace [-o FILE] [--join HOST[:PORT],...] {JOB|DIR}", Short: "Export a timeline of a job's recent activity for Perfetto",
		Args: oneJob, DisableFlagsInUseLine: true, ValidArgsFunction: jobNames,
		Long: `Write a timeline of the recent activity of all ranks, on a common clock, in the
Chrome trace format that Perfetto opens. It shows steps and their phases, gradient
buckets, waits, checkpoints and generations. JOB is a running job, or one that
left flight records when it failed. DIR is a directory of one job's flight
records, and its name must contain a dot or a slash.`,
		Example: "  gorun trace 7f3a -o trace.json",
		RunE: func(cmd *cobra.Command, args []string) error {
			j, err := finder.flightRecords(cmd, args[0])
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
				return cli.Refuse("trace: -o "+output, words.Reason(err))
			}
			_, err = fmt.Fprintf(cmd.ErrOrStderr(), "gorun: %s: %s\n", output, traceSummary(j, summary))
			return err
		},
	}
	cmd.Flags().StringVarP(&output, "output", "o", "trace.json", "write the trace to `FILE`; - for standard output")
	finder.flags(cmd.Flags())
	return cmd
}

// flightRecords returns the flight records (each rank's log of its recent operations) that gorun trace displays. name
// is a running or finished job or, if it contains a dot or a slash, a directory of records.
func (l *jobFinder) flightRecords(cmd *cobra.Command, name string) (trace.Job, error) {
	if strings.ContainsAny(name, "./") {
		return steer.TraceFolder(name)
	}
	state := journal.StateFolder(os.LookupEnv)
	f, err := l.one(cmd, name)
	if err == nil {
		return steer.Trace(cmd.Context(), f, state)
	}
	story, missing := l.pastEvents(cmd, name)
	if missing != nil {
		return trace.Job{}, err
	}
	return steer.TracePast(name, bytes.NewReader(story), state)
}

// maxNamed is the maximum number of ranks without a flight record that gorun trace lists in its summary.
const maxNamed = 8

// traceSummary describes what a trace covers and which ranks are missing.
func traceSummary(j trace.Job, s trace.Summary) string {
	line := words.Moment(s.Seconds) + " of " + words.Plural(len(s.Ranks), "rank")
	if j.Left {
		line = "records from a failure: " + line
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
	for rank := 0; rank < newest.Size && len(lacks) <= maxNamed; rank++ {
		if _, has := slices.BinarySearch(s.Ranks, rank); !has {
			lacks = append(lacks, fmt.Sprint(rank))
		}
	}
	if len(lacks) > maxNamed {
		lacks[maxNamed] = "…"
	}
	if len(lacks) > 0 {
		line += "; no record of rank " + strings.Join(lacks, ", ")
	}
	return line + ": open it at ui.perfetto.dev"
}

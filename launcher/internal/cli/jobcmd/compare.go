package jobcmd

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/plot"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/view/runs"
	"github.com/gorun-ml/gorun/launcher/words"
)

const (
	maxCompared  = 8 // runs per comparison; more could not be told apart in a plot
	chartRows    = 12
	chartColumns = 120 // maximum width of the terminal plot, in characters
)

func compareCommand() *cobra.Command {
	var asJSON bool
	var svg, metric string
	var finder jobFinder
	cmd := &cobra.Command{
		Use: "compare [--json] [-o FILE.svg] [--metric NAME] JOB JOB...", Short: "Compare the settings and metrics of runs", DisableFlagsInUseLine: true,
		Long: `Compare recorded runs: their code, the settings that differ, and their loss and
reported metrics at equal steps and at equal time, as a table and a plot.
JOB is a name from gorun runs, or a prefix of one.`,
		Example: "  gorun compare 7f3a c01d -o plot.svg",
		ValidArgsFunction: func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
			return runs.Names(journal.StateFolder(os.LookupEnv)), cobra.ShellCompDirectiveNoFileComp
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case len(args) < 2 || len(args) > maxCompared:
				return words.Refuse("gorun compare: want 2 to %d job names from gorun runs", maxCompared)
			case svg != "" && !strings.EqualFold(filepath.Ext(svg), ".svg"):
				return words.Refuse("-o %s: the plot is SVG: want a name that ends in .svg", svg)
			}
			c, err := finder.compare(cmd, args)
			if err != nil {
				return err
			}
			var names []string
			for _, m := range c.Metrics {
				names = append(names, m.Name)
			}
			if cmd.Flags().Changed("metric") {
				at := slices.Index(names, metric)
				if at < 0 {
					return words.Refuse("--metric %s: these runs have only %s", metric, words.Line(strings.Join(names, ", ")))
				}
				c.Metrics = c.Metrics[at : at+1]
			}
			if err := writePlot(c, svg); err != nil {
				return words.Refuse("-o %s: %v", svg, words.Reason(err))
			}
			if asJSON {
				return json.NewEncoder(cmd.OutOrStdout()).Encode(c)
			}
			if err := c.WriteTable(cmd.OutOrStdout(), time.Local); err != nil || svg != "" || len(c.Metrics) == 0 {
				return err
			}
			out := journal.NewSink(os.Stdout)
			return c.DrawText(cmd.OutOrStdout(), c.Metrics[0].Name, plot.Screen{
				Columns: min(out.Width()-1, chartColumns), Rows: chartRows, Colour: out.Terminal && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb",
			})
		},
	}
	finder.flags(cmd.Flags())
	f := cmd.Flags()
	f.StringVarP(&svg, "output", "o", "", "plot all metrics to `FILE`.svg instead of plotting the first in the terminal")
	f.StringVar(&metric, "metric", "", "show only the metric `NAME`")
	f.BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

// compare looks up the named jobs in the run history and compares their settings and metrics.
func (l *jobFinder) compare(cmd *cobra.Command, names []string) (c runs.Comparison, err error) {
	all, err := l.runs(cmd)
	if err != nil {
		return c, err
	}
	found := make([]runs.Kept, len(names))
	for i, name := range names {
		if found[i], err = l.run(cmd, all, name); err != nil {
			return c, err
		}
	}
	return runs.Compare(found), nil
}

// writePlot writes a comparison to file as SVG. It does nothing if file is empty.
func writePlot(c runs.Comparison, file string) error {
	if file == "" {
		return nil
	}
	var svg bytes.Buffer
	if err := c.DrawSVG(&svg); err != nil {
		return err
	}
	return os.WriteFile(file, svg.Bytes(), 0o644)
}

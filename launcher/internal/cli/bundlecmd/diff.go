package bundlecmd

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/serving/baseline"
	"github.com/gorun-ml/gorun/serving/bundle"
)

func diffCommand() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use: "diff [--json] FROM[:VERSION] [TO[:VERSION]]", Short: "Compare two model versions", DisableFlagsInUseLine: true,
		Long: `Show the differences between two model versions: how far the weights moved,
the metrics, the inputs and outputs whose mean shifted by at least a tenth of a
standard deviation, and the provenance. Given one bundle, diff compares its
last two versions.`,
		Example: "  gorun bundle diff out/mnist:1 out/mnist:2",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) < 1 || len(args) > 2 {
				return launcher.Usage("bundle diff: expected one or two bundles; usage: gorun bundle diff FROM[:VERSION] [TO[:VERSION]]")
			}
			from, a, err := resolveVersion(args[0], 3-len(args))
			if err != nil {
				return cli.Refuse("bundle diff", err)
			}
			to, b, err := resolveVersion(args[len(args)-1], 1)
			if err != nil {
				return cli.Refuse("bundle diff", err)
			}
			d, err := bundle.Compare(from, a, to, b)
			if err != nil {
				return cli.Refuse("bundle diff", err)
			}
			if asJSON {
				return writeIndentedJSON(cmd.OutOrStdout(), d)
			}
			return showDifference(cmd.OutOrStdout(), d)
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

// minShift is the smallest change in the mean of a model input or output, in standard deviations, that gorun bundle
// diff reports.
const minShift = 0.1

func showDifference(w io.Writer, d bundle.Difference) error {
	if !d.Graph && len(d.Weights)+len(d.Metrics)+len(d.Provenance)+len(d.Modules)+len(d.Columns) == 0 && d.From.Signed == d.To.Signed {
		_, err := fmt.Fprintln(w, "no difference")
		return err
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintf(t, "\t%s, version %d\t%s, version %d\n", escapeCell(d.From.Model), d.From.Version, escapeCell(d.To.Model), d.To.Version)
	if d.Graph {
		fmt.Fprintf(t, "graph\t%s\tchanged, %s\n", modelSize(d.From), modelSize(d.To))
	}
	for _, f := range d.Columns {
		fmt.Fprintf(t, "column %q\t%s\t%s\n", f.Name, escapeCell(cmp.Or(f.From, "-")), escapeCell(cmp.Or(f.To, "-")))
	}
	for _, c := range d.Weights {
		if c.Why != "" {
			fmt.Fprintf(t, "%s\t\t%s\n", escapeCell(c.Name), escapeCell(c.Why))
			continue
		}
		fmt.Fprintf(t, "%s\tnorm %.3g\tmoved by %.3g, largest change %.3g\n", escapeCell(c.Name), c.Norm, c.Distance, c.Most)
	}
	number := func(x *float64) string {
		if x == nil {
			return "-"
		}
		return fmt.Sprint(*x)
	}
	for _, m := range d.Metrics {
		fmt.Fprintf(t, "%s\t%s\t%s\n", escapeCell(m.Name), number(m.From), number(m.To))
	}
	before := make(map[string]baseline.Distribution)
	for _, b := range d.From.Baseline {
		before[b.Name] = b
	}
	for _, b := range d.To.Baseline {
		if was, ok := before[b.Name]; ok && math.Abs(b.Shift(was)) >= minShift {
			fmt.Fprintf(t, "%s\t%s\t%s\n", escapeCell(b.Name), formatDistribution(was), formatDistribution(b))
		}
	}
	fact := func(f bundle.Fact) {
		fmt.Fprintf(t, "%s\t%s\t%s\n", escapeCell(f.Name), escapeCell(cmp.Or(f.From, "-")), escapeCell(cmp.Or(f.To, "-")))
	}
	for _, f := range d.Provenance {
		fact(f)
	}
	gone, added := 0, 0
	for _, f := range d.Modules {
		switch {
		case f.To == "":
			gone++
		case f.From == "":
			added++
		default:
			fact(f)
		}
	}
	if gone+added > 0 { // different programs wrote the versions; --json lists every module
		fmt.Fprintf(t, "modules\t%d only in this version\t%d only in this version\n", gone, added)
	}
	if d.From.Signed != d.To.Signed {
		fmt.Fprintf(t, "signed\t%t\t%t\n", d.From.Signed, d.To.Signed)
	}
	return t.Flush()
}

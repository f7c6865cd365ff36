package bundlecmd

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/internal/text/bytesize"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/serving/baseline"
	"github.com/gorun-ml/gorun/serving/bundle"
)

func showCommand() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use: "show [--json] BUNDLE[:VERSION]", Short: "Show a model's inputs, outputs, metrics and provenance", DisableFlagsInUseLine: true,
		Long: `Verify a bundle and describe one of its versions, by default the newest: its
inputs and outputs, its metrics, the distributions of inputs and outputs when
the metrics were measured, and its provenance.`,
		Example: "  gorun bundle show out/mnist:2",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 {
				return launcher.Usage("bundle show: expected one bundle; usage: gorun bundle show BUNDLE[:VERSION]")
			}
			dir, version, err := resolveVersion(args[0], 1)
			if err != nil {
				return cli.Refuse("bundle show", err)
			}
			d, err := bundle.Describe(dir, version)
			if err != nil {
				return cli.Refuse("bundle show", err)
			}
			if asJSON {
				return writeIndentedJSON(cmd.OutOrStdout(), d)
			}
			return showBundle(cmd.OutOrStdout(), d)
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

func showBundle(w io.Writer, d bundle.Description) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintf(t, "model\t%s, version %d\n", escapeCell(d.Model), d.Version)
	fmt.Fprintf(t, "size\t%s, %s\n", bytesize.Decimal(d.Bytes, bytesize.ThreeDigits), modelSize(d))
	for _, p := range d.Inputs {
		fmt.Fprintf(t, "input\t%s\n", escapeCell(p.String()))
	}
	showColumns(t, d.Preprocessing)
	for _, p := range d.Outputs {
		fmt.Fprintf(t, "output\t%s\n", escapeCell(p.String()))
	}
	if p := d.Preprocessing; p != nil && len(p.Labels) > 0 {
		fmt.Fprintf(t, "labels\t%d: %q … %q\n", len(p.Labels), p.Labels[0], p.Labels[len(p.Labels)-1])
	}
	for _, name := range slices.Sorted(maps.Keys(d.Metrics)) {
		fmt.Fprintf(t, "%s\t%v\n", escapeCell(name), d.Metrics[name])
	}
	for _, b := range d.Baseline {
		fmt.Fprintf(t, "%s\t%s, quartiles %.3g to %.3g, range %.3g to %.3g\n",
			escapeCell(b.Name), formatDistribution(b), b.Quantiles.P25, b.Quantiles.P75, b.Quantiles.Least, b.Quantiles.Most)
	}
	for _, name := range slices.Sorted(maps.Keys(d.Provenance)) {
		fmt.Fprintf(t, "%s\t%s\n", escapeCell(name), escapeCell(d.Provenance[name]))
	}
	if len(d.Modules) > 0 {
		fmt.Fprintf(t, "modules\t%d Go modules, listed in sbom.cdx.json\n", len(d.Modules))
	}
	signed := "no"
	if d.Signed {
		signed = "yes; check the signer with gorun bundle verify --key NAME.pub"
	}
	fmt.Fprintf(t, "signed\t%s\n", signed)
	fmt.Fprintf(t, "sha256\t%s\n", d.SHA256)
	return t.Flush()
}

// formatDistribution formats a distribution as its mean and standard deviation.
func formatDistribution(b baseline.Distribution) string {
	return fmt.Sprintf("%.3g ± %.2g", b.Mean, b.Deviation)
}

// modelSize describes a model's size as its number of trees or, if it has none, of parameters.
func modelSize(d bundle.Description) string {
	if d.Trees > 0 {
		return fmt.Sprintf("%d trees", d.Trees)
	}
	return fmt.Sprintf("%d parameters", d.Parameters)
}

// shownColumns is the maximum number of a tabular model's columns that gorun bundle show lists individually. --json
// lists all of them.
const shownColumns = 32

// showColumns prints the feature and target columns of a tabular model.
func showColumns(w io.Writer, p *bundle.Preprocessing) {
	if p == nil || p.Table == nil || p.Width() == 0 {
		return
	}
	if p.Width() > shownColumns {
		fmt.Fprintf(w, "columns\t%d: %q … %q, %d categorical\n", p.Width(), p.Column(0), p.Column(p.Width()-1), len(p.Table.Categories))
	} else {
		for at := range p.Width() {
			holds := text.Format{Kind: text.Kind(p.Table.Kinds[p.Column(at)]), Spelling: text.Spelling(p.Table.Spellings[p.Column(at)])}.String()
			if list := p.Table.Categories[p.Column(at)]; len(list) > 0 {
				holds = fmt.Sprintf("%d categories, %.40q … %.40q", len(list), list[0], list[len(list)-1])
			}
			fmt.Fprintf(w, "column\t%q: %s\n", p.Column(at), escapeCell(holds))
		}
	}
	if p.Table.Target != "" {
		fmt.Fprintf(w, "target\t%q\n", p.Table.Target)
	}
}

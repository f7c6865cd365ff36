package bundlecmd

import (
	"fmt"
	"io"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/internal/text/bytesize"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/modelarg"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/quantize"
)

// measureFlags holds the flags that gorun bundle measure and gorun bundle quantize share: the test set, the
// inference engine and the output format.
type measureFlags struct {
	test, labels      string
	columns, labelled []string
	engine            modelarg.Engine
	json              bool
}

func (t *measureFlags) flags(f *pflag.FlagSet) {
	f.StringVar(&t.test, "test", "", "read the test set from `FILE`, in any format that gorun predict reads")
	f.StringSliceVar(&t.columns, "columns", nil, "`NAMES` of the table columns to feed to the model, in input order")
	f.StringVar(&t.labels, "labels", "", "read the true classes from `FILE`, one per row (default: the first model's predictions)")
	f.StringSliceVar(&t.labelled, "label-column", nil, "`NAME` of the label column in --labels, or else in --test")
	t.engine.AddFlag(f)
	f.BoolVar(&t.json, "json", false, "print JSON")
}

// toTrial converts the flags to a quantize.Trial. Latency is measured on one core.
func (t *measureFlags) toTrial() (quantize.Trial, error) {
	open, err := t.engine.Opener(1)
	return quantize.Trial{Test: t.test, Columns: t.columns, Labels: t.labels, LabelColumns: t.labelled, Open: open}, err
}

func (t *measureFlags) show(w io.Writer, all []quantize.Measured) error {
	if t.json {
		return writeIndentedJSON(w, all)
	}
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "kind\tsize\trelative\tgzipped\taccuracy\tµs, 1 row\tµs, 32 rows")
	for _, x := range all {
		fmt.Fprintf(table, "%s\t%s\t%.0f %%\t%s\t%.2f %%\t%.1f\t%.1f\n",
			x.Kind, bytesize.Decimal(int64(x.Bytes), bytesize.ThreeDigits), 100*x.Share,
			bytesize.Decimal(int64(x.Packed), bytesize.ThreeDigits), 100*x.Accuracy, x.One, x.Many)
	}
	return table.Flush()
}

func measureCommand() *cobra.Command {
	var t measureFlags
	cmd := &cobra.Command{
		Use: "measure BUNDLE[:VERSION]... --test FILE", Short: "Compare the size, accuracy and latency of model versions", DisableFlagsInUseLine: true,
		Long: `Compare model versions that have the same inputs, such as a pruned model and its
original. The versions may come from different bundles. The table shows the size
of model.onnx, raw and gzipped, the accuracy on --test, and the latency for 1
and 32 rows on one core. For a classifier from gorun learn, the labels are read
from the target column of --test.`,
		Example: "  gorun bundle measure out/mnist:1 out/mnist:2 --test test.csv",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 || t.test == "" {
				return launcher.Usage("bundle measure: expected bundles and --test; usage: gorun bundle measure BUNDLE[:VERSION]... --test FILE")
			}
			if err := t.measure(cmd.OutOrStdout(), cmd.ErrOrStderr(), args); err != nil {
				return cli.Refuse("bundle measure", err)
			}
			return nil
		},
	}
	cmd.Flags().SortFlags = false
	t.flags(cmd.Flags())
	return cmd
}

func (t *measureFlags) measure(w, notes io.Writer, names []string) error {
	of, err := t.toTrial()
	if err != nil {
		return err
	}
	var variants []quantize.Variant
	var prepared []*bundle.Preprocessing
	for _, name := range names {
		dir, version, err := resolveVersion(name, 1)
		if err != nil {
			return err
		}
		m, err := bundle.Load(dir, version)
		if err != nil {
			return err
		}
		p, err := bundle.Prepared(dir, version)
		if err != nil {
			return err
		}
		variants, prepared = append(variants, quantize.Variant{Kind: name, Model: m}), append(prepared, p)
	}
	all, err := of.MeasureBundles(variants, prepared)
	if err != nil {
		return err
	}
	if p := prepared[0]; p != nil && p.Table != nil && len(p.Labels) == 0 {
		fmt.Fprintln(notes,
			`gorun: note: the model has no classes, so "accuracy" is the share of rows on which a version agrees with the first, to four digits`)
	}
	return t.show(w, all)
}

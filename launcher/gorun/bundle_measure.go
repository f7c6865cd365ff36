//go:build !train

package main

import (
	"fmt"
	"io"
	"runtime"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/quantize"
)

// trial is the flags of what models are compared by.
type trial struct {
	test, labels      string
	columns, labelled []string
	engine            choice
	json              bool
}

func (t *trial) flags(f *pflag.FlagSet) {
	f.StringVar(&t.test, "test", "", "rows to test with, in `FILE`, as gorun predict reads them")
	f.StringSliceVar(&t.columns, "columns", nil, "`NAMES` of a table's columns that go to the model, in its order")
	f.StringVar(&t.labels, "labels", "", "the right classes of those rows, a number a row, in `FILE` (default: what the first model answers)")
	f.StringSliceVar(&t.labelled, "label-column", nil, "`NAME` of the labels' column, if their file has more than one")
	t.engine.flag(f)
	f.BoolVar(&t.json, "json", false, "for machines")
}

// asked is what the flags mean. Times are those of one core.
func (t *trial) asked() (quantize.Trial, error) {
	open, err := t.engine.opener(runtime.GOMAXPROCS(0))
	return quantize.Trial{Test: t.test, Columns: t.columns, Labels: t.labels, LabelColumns: t.labelled, Open: open}, err
}

func (t *trial) show(w io.Writer, all []quantize.Measured) error {
	if t.json {
		return indented(w, all)
	}
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "kind\tsize\tof the first\tpacked\tright\tµs, 1 row\tµs, 32 rows")
	for _, x := range all {
		fmt.Fprintf(table, "%s\t%s\t%.0f %%\t%s\t%.2f %%\t%.1f\t%.1f\n", x.Kind, inBytes(int64(x.Bytes)), 100*x.Share, inBytes(int64(x.Packed)), 100*x.Accuracy, x.One, x.Many)
	}
	return table.Flush()
}

func measureCommand() *cobra.Command {
	var t trial
	cmd := &cobra.Command{
		Use: "measure BUNDLE[:VERSION]... --test FILE", Short: "Compare sizes, accuracies and times", DisableFlagsInUseLine: true,
		Long: "Compare versions that take the same, of one bundle or several, as a pruned model and the one\n" +
			"that has all its weights: the size of model.onnx, also packed by gzip, the share of --test's\n" +
			"rows that are answered right, and the time that one row and 32 take on one core. A classifier\n" +
			"of gorun learn finds the right classes in --test's target column.",
		Example: "  gorun bundle measure out/mnist:1 out/mnist:2 --test test.csv",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 || t.test == "" {
				return launcher.Usage("bundle measure: which, with what? gorun bundle measure BUNDLE[:VERSION]... --test FILE")
			}
			if err := t.measure(cmd.OutOrStdout(), cmd.ErrOrStderr(), args); err != nil {
				return refused("bundle measure", err)
			}
			return nil
		},
	}
	cmd.Flags().SortFlags = false
	t.flags(cmd.Flags())
	return cmd
}

func (t *trial) measure(w, notes io.Writer, names []string) error {
	of, err := t.asked()
	if err != nil {
		return err
	}
	var variants []quantize.Variant
	var prepared []*bundle.Preprocessing
	for _, name := range names {
		dir, version, err := pick(name, 1)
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
		fmt.Fprintln(notes, `gorun: note: the model has no classes, so "right" is the share of rows on which a version agrees with the first, to four digits`)
	}
	return t.show(w, all)
}

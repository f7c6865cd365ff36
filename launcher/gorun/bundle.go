//go:build !train

package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/words"
	"github.com/gorun-ml/gorun/serving/baseline"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/signature"
)

const bundleWords = "add|verify|show|diff|drop|measure|quantize|keygen|sign|push|pull|promote|history|image|audit"

func (c *command) bundleCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "bundle {" + bundleWords + "} …", Short: "Check, compare, sign and send serving bundles", DisableFlagsInUseLine: true,
		Long: "Work with serving bundles, as programs' --save and gorun export make them.\n" +
			"  add MODEL.onnx BUNDLE    take in a model of another program\n" +
			"  verify BUNDLE...         every file is there and has its digest, and there are no others\n" +
			"  show BUNDLE[:VERSION]    what the model takes and answers, metrics, where it comes from\n" +
			"  diff FROM[:VERSION] [TO[:VERSION]]   what differs; the last two versions of one bundle\n" +
			"  drop BUNDLE:VERSION      take a version out; the one before it answers again\n" +
			"  measure BUNDLE[:VERSION]...   size, accuracy and time, beside each other\n" +
			"  quantize BUNDLE --to KIND …   make a smaller variant\n" +
			"  keygen NAME              make a pair of keys\n" +
			"  sign BUNDLE...           vouch for every file\n" +
			"  push BUNDLE HOST/NAME:TAG   send it to an OCI registry\n" +
			"  pull HOST/NAME:TAG       fetch it\n" +
			"  promote HOST/NAME:VERSION ALIAS   move an alias to a version that passes a test\n" +
			"  history HOST/NAME        who has promoted what, when and why\n" +
			"  image BUNDLE -o {FOLDER|HOST/NAME:TAG}   make a container image that serves it\n" +
			"  audit FILE               check a server's audit log",
		Example: "  gorun bundle show out/mnist:2",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return launcher.Usage("bundle: do what? gorun bundle {" + bundleWords + "}")
			}
			return launcher.Usage(fmt.Sprintf("bundle: %s: want one of %s", args[0], bundleWords))
		},
		PersistentPreRun: func(cmd *cobra.Command, _ []string) { // bundles hold the names of a table's columns and classes
			cmd.SetOut(words.Escaped(cmd.OutOrStdout()))
			cmd.SetErr(words.Escaped(cmd.ErrOrStderr()))
		},
		RunE: func(*cobra.Command, []string) error { return nil },
	}
	cmd.AddCommand(addCommand(), verifyCommand(), showCommand(), diffCommand(), dropCommand(), measureCommand(), quantizeCommand(), keygenCommand(), signCommand(), c.pushCommand(), c.pullCommand(), c.promoteCommand(), c.historyCommand(), c.imageCommand(), auditCommand())
	return cmd
}

func verifyCommand() *cobra.Command {
	var key string
	cmd := &cobra.Command{
		Use: "verify [--key NAME.pub] BUNDLE...", Short: "Check every file's digest", DisableFlagsInUseLine: true,
		Long:    "Check that bundles hold what was written and nothing else. The first that doesn't is named,\nwith its file. With --key they must also be signed, as they are, by its owner.",
		Example: "  gorun bundle verify --key ann.pub out/mnist",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return launcher.Usage("bundle verify: which? gorun bundle verify BUNDLE...")
			}
			keys, err := trusted(key)
			if err != nil {
				return refused("bundle verify", err)
			}
			for _, name := range args {
				dir, err := bundle.Fetch(cmd.Context(), name)
				if err != nil {
					return refused("bundle verify", err)
				}
				if _, err := signature.Verify(dir, keys); err != nil {
					return refused("bundle verify", err)
				}
				digest, err := bundle.Digest(dir)
				if err != nil {
					return refused("bundle verify", err)
				}
				is := "whole"
				if key != "" {
					is = "whole and signed"
				}
				fmt.Fprintf(cmd.OutOrStdout(), "%s is %s: sha256:%s\n", name, is, digest)
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&key, "key", "", "public keys in `FILE`, PEM, of which one must have signed")
	return cmd
}

func showCommand() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use: "show [--json] BUNDLE[:VERSION]", Short: "Show what a bundle has", DisableFlagsInUseLine: true,
		Long:    "Show what a version takes and answers, what was measured of it, what its inputs and answers\nwere like then, and where it comes from: the newest, unless one is named. The bundle is\nverified first.",
		Example: "  gorun bundle show out/mnist:2",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 {
				return launcher.Usage("bundle show: which? gorun bundle show BUNDLE[:VERSION]")
			}
			dir, version, err := pick(args[0], 1)
			if err != nil {
				return refused("bundle show", err)
			}
			d, err := bundle.Describe(dir, version)
			if err != nil {
				return refused("bundle show", err)
			}
			if asJSON {
				return indented(cmd.OutOrStdout(), d)
			}
			return showBundle(cmd.OutOrStdout(), d)
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "for machines")
	return cmd
}

func diffCommand() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use: "diff [--json] FROM[:VERSION] [TO[:VERSION]]", Short: "Compare two versions", DisableFlagsInUseLine: true,
		Long:    "Show what differs between two versions: by how much weights have moved, metrics, inputs and\nanswers whose mean has moved by a tenth of their deviation, and where they come from. With one bundle it compares its last two versions.",
		Example: "  gorun bundle diff out/mnist:1 out/mnist:2",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) < 1 || len(args) > 2 {
				return launcher.Usage("bundle diff: of what? gorun bundle diff FROM[:VERSION] [TO[:VERSION]]")
			}
			from, a, err := pick(args[0], 3-len(args))
			if err != nil {
				return refused("bundle diff", err)
			}
			to, b, err := pick(args[len(args)-1], 1)
			if err != nil {
				return refused("bundle diff", err)
			}
			d, err := bundle.Compare(from, a, to, b)
			if err != nil {
				return refused("bundle diff", err)
			}
			if asJSON {
				return indented(cmd.OutOrStdout(), d)
			}
			return showDifference(cmd.OutOrStdout(), d)
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "for machines")
	return cmd
}

func dropCommand() *cobra.Command {
	return &cobra.Command{
		Use: "drop BUNDLE:VERSION", Short: "Take a version out", DisableFlagsInUseLine: true,
		Long:    "Take a version out of a bundle. A server that has loaded it goes over to the newest of those\nthat are left. The bundle is verified first, and has to be signed anew.",
		Example: "  gorun bundle drop out/mnist:2",
		RunE: func(cmd *cobra.Command, args []string) error {
			named := false
			if len(args) == 1 {
				_, _, named = versioned(args[0])
			}
			if !named {
				return launcher.Usage("bundle drop: which version? gorun bundle drop BUNDLE:VERSION")
			}
			dir, _, _ := versioned(args[0])
			_, version, err := pick(args[0], 1)
			if err == nil {
				err = bundle.Drop(dir, version)
			}
			if err != nil {
				return refused("bundle drop", err)
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s no longer has version %d\n", dir, version)
			return err
		},
	}
}

// pick takes BUNDLE[:VERSION] apart and verifies the bundle, or this host's copy of it. Without a
// version it is the last one, or the one so many places from the end.
func pick(arg string, fromEnd int) (dir string, version int, err error) {
	name, version, named := versioned(arg)
	if dir, err = bundle.Fetch(context.Background(), name); err == nil {
		err = bundle.Verify(dir)
	}
	if err != nil {
		return "", 0, err
	}
	numbers, err := bundle.Versions(dir)
	if err != nil {
		return "", 0, err
	}
	switch {
	case named && !slices.Contains(numbers, version):
		return "", 0, fmt.Errorf("bundle %s has no version %d: it has %v", name, version, numbers)
	case named:
		return dir, version, nil
	case len(numbers) < fromEnd:
		return "", 0, fmt.Errorf("bundle %s has %d of the %d versions that are needed: name another bundle", name, len(numbers), fromEnd)
	}
	return dir, numbers[len(numbers)-fromEnd], nil
}

// versioned takes BUNDLE[:VERSION] apart.
func versioned(arg string) (dir string, version int, named bool) {
	if at := strings.LastIndex(arg, ":"); at > 0 {
		if version, err := strconv.Atoi(arg[at+1:]); err == nil {
			return arg[:at], version, true
		}
	}
	return arg, 0, false
}

func indented(w io.Writer, v any) error {
	out := json.NewEncoder(w)
	out.SetIndent("", "  ")
	return out.Encode(v)
}

func showBundle(w io.Writer, d bundle.Description) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintf(t, "model\t%s, version %d\n", d.Model, d.Version)
	fmt.Fprintf(t, "size\t%s, %s\n", inBytes(d.Bytes), learnt(d))
	for _, p := range d.Inputs {
		fmt.Fprintf(t, "takes\t%v\n", p)
	}
	showColumns(t, d.Preprocessing)
	for _, p := range d.Outputs {
		fmt.Fprintf(t, "answers\t%v\n", p)
	}
	if p := d.Preprocessing; p != nil && len(p.Labels) > 0 {
		fmt.Fprintf(t, "labels\t%d: %q … %q\n", len(p.Labels), p.Labels[0], p.Labels[len(p.Labels)-1])
	}
	for _, name := range slices.Sorted(maps.Keys(d.Metrics)) {
		fmt.Fprintf(t, "%s\t%v\n", name, d.Metrics[name])
	}
	for _, b := range d.Baseline {
		fmt.Fprintf(t, "%s\t%s, half of it from %.3g to %.3g, all from %.3g to %.3g\n", b.Name, spread(b), b.Quantiles.P25, b.Quantiles.P75, b.Quantiles.Least, b.Quantiles.Most)
	}
	for _, name := range slices.Sorted(maps.Keys(d.Provenance)) {
		fmt.Fprintf(t, "%s\t%s\n", name, d.Provenance[name])
	}
	if len(d.Modules) > 0 {
		fmt.Fprintf(t, "modules\t%d of Go, in sbom.cdx.json\n", len(d.Modules))
	}
	signed := "by nobody"
	if d.Signed {
		signed = "by a key: gorun bundle verify --key NAME.pub checks whose"
	}
	fmt.Fprintf(t, "signed\t%s\n", signed)
	fmt.Fprintf(t, "sha256\t%s\n", d.SHA256)
	return t.Flush()
}

// seen is by how many standard deviations a mean has moved where that is told.
const seen = 0.1

// spread is a distribution in short: its mean and standard deviation.
func spread(b baseline.Distribution) string { return fmt.Sprintf("%.3g ± %.2g", b.Mean, b.Deviation) }

func showDifference(w io.Writer, d bundle.Difference) error {
	if !d.Graph && len(d.Weights)+len(d.Metrics)+len(d.Provenance)+len(d.Modules)+len(d.Columns) == 0 && d.From.Signed == d.To.Signed {
		_, err := fmt.Fprintln(w, "no difference")
		return err
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintf(t, "\t%s, version %d\t%s, version %d\n", d.From.Model, d.From.Version, d.To.Model, d.To.Version)
	if d.Graph {
		fmt.Fprintf(t, "graph\t%s\tanother, %s\n", learnt(d.From), learnt(d.To))
	}
	for _, f := range d.Columns {
		fmt.Fprintf(t, "column %q\t%s\t%s\n", f.Name, cmp.Or(f.From, "-"), cmp.Or(f.To, "-"))
	}
	for _, c := range d.Weights {
		if c.Why != "" {
			fmt.Fprintf(t, "%s\t\t%s\n", c.Name, c.Why)
			continue
		}
		fmt.Fprintf(t, "%s\tnorm %.3g\tmoved by %.3g, a number by %.3g at most\n", c.Name, c.Norm, c.Distance, c.Most)
	}
	number := func(x *float64) string {
		if x == nil {
			return "-"
		}
		return fmt.Sprint(*x)
	}
	for _, m := range d.Metrics {
		fmt.Fprintf(t, "%s\t%s\t%s\n", m.Name, number(m.From), number(m.To))
	}
	before := make(map[string]baseline.Distribution)
	for _, b := range d.From.Baseline {
		before[b.Name] = b
	}
	for _, b := range d.To.Baseline {
		if was, ok := before[b.Name]; ok && math.Abs(b.Shift(was)) >= seen {
			fmt.Fprintf(t, "%s\t%s\t%s\n", b.Name, spread(was), spread(b))
		}
	}
	fact := func(f bundle.Fact) { fmt.Fprintf(t, "%s\t%s\t%s\n", f.Name, cmp.Or(f.From, "-"), cmp.Or(f.To, "-")) }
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
	if gone+added > 0 { // as another program wrote each: --json has them all
		fmt.Fprintf(t, "modules\t%d the other lacks\t%d the other lacks\n", gone, added)
	}
	if d.From.Signed != d.To.Signed {
		fmt.Fprintf(t, "signed\t%t\t%t\n", d.From.Signed, d.To.Signed)
	}
	return t.Flush()
}

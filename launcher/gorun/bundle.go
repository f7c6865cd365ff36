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

	"github.com/gorun-ml/gorun/internal/text/bytesize"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/words"
	"github.com/gorun-ml/gorun/serving/baseline"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/signature"
)

const bundleWords = "add|verify|show|diff|drop|measure|quantize|keygen|sign|push|pull|promote|history|image|audit"

func (c *command) bundleCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "bundle {" + bundleWords + "} …", Short: "Inspect, sign and publish model bundles for serving", DisableFlagsInUseLine: true,
		Long: `Manage bundles: directories of versioned ONNX models that gorun serve loads.
A training program's --save flag and gorun export create them.
  add        import an ONNX model from another framework
  verify     check that all files match their checksums, with none missing or extra
  show       show a version's inputs, outputs, metrics and provenance
  diff       compare two versions, by default the last two of a bundle
  drop       remove a version, so that the previous one is served again
  measure    compare the size, accuracy and latency of versions
  quantize   create a smaller float16 or int8 variant
  keygen     generate a signing key pair
  sign       sign all files of a bundle
  push       upload a bundle to an OCI registry
  pull       download a bundle from an OCI registry
  promote    point an alias at a version that passes a test
  history    show who promoted which version, when and why
  image      build a container image that serves a bundle
  audit      verify a server's audit log`,
		Example: "  gorun bundle show out/mnist:2",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return launcher.Usage("bundle: missing subcommand; usage: gorun bundle {" + bundleWords + "}")
			}
			return launcher.Usage(fmt.Sprintf("bundle: %s: want one of %s", args[0], bundleWords))
		},
		PersistentPreRun: func(cmd *cobra.Command, _ []string) { // escape column and class names, which come from the bundle
			cmd.SetOut(words.Escaped(cmd.OutOrStdout()))
			cmd.SetErr(words.Escaped(cmd.ErrOrStderr()))
		},
		RunE: func(*cobra.Command, []string) error { return nil },
	}
	cmd.AddCommand(
		addCommand(), verifyCommand(), showCommand(), diffCommand(), dropCommand(), measureCommand(), quantizeCommand(),
		keygenCommand(), signCommand(), c.pushCommand(), c.pullCommand(), c.promoteCommand(), c.historyCommand(),
		c.imageCommand(), auditCommand(),
	)
	return cmd
}

func verifyCommand() *cobra.Command {
	var key string
	cmd := &cobra.Command{
		Use: "verify [--key NAME.pub] BUNDLE...", Short: "Verify the checksums and signature of bundles", DisableFlagsInUseLine: true,
		Long: `Check that each bundle contains exactly the files that were written to it,
unmodified. The first bundle that fails is reported, with the offending file.
With --key, each bundle must also have a valid signature from that key's owner.`,
		Example: "  gorun bundle verify --key ann.pub out/mnist",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return launcher.Usage("bundle verify: missing bundle; usage: gorun bundle verify BUNDLE...")
			}
			keys, err := trustedKeys(key)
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
				is := "intact"
				if key != "" {
					is = "intact and signed"
				}
				fmt.Fprintf(cmd.OutOrStdout(), "%s is %s: sha256:%s\n", name, is, digest)
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&key, "key", "", "require a signature from one of the public keys in `FILE` (PEM)")
	return cmd
}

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
				return refused("bundle show", err)
			}
			d, err := bundle.Describe(dir, version)
			if err != nil {
				return refused("bundle show", err)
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
				return refused("bundle diff", err)
			}
			to, b, err := resolveVersion(args[len(args)-1], 1)
			if err != nil {
				return refused("bundle diff", err)
			}
			d, err := bundle.Compare(from, a, to, b)
			if err != nil {
				return refused("bundle diff", err)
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

func dropCommand() *cobra.Command {
	return &cobra.Command{
		Use: "drop BUNDLE:VERSION", Short: "Remove a version from a bundle", DisableFlagsInUseLine: true,
		Long: `Verify a bundle and remove one version from it. A server that has loaded that
version switches to the newest remaining one. A signed bundle must be signed
again afterward.`,
		Example: "  gorun bundle drop out/mnist:2",
		RunE: func(cmd *cobra.Command, args []string) error {
			named := false
			if len(args) == 1 {
				_, _, named = splitVersion(args[0])
			}
			if !named {
				return launcher.Usage("bundle drop: missing version; usage: gorun bundle drop BUNDLE:VERSION")
			}
			dir, _, _ := splitVersion(args[0])
			_, version, err := resolveVersion(args[0], 1)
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

// resolveVersion parses a BUNDLE[:VERSION] argument, verifies the bundle's checksums, and returns its local
// directory and the version number. A remote bundle is downloaded first. If arg has no version, fromEnd selects
// one: 1 is the newest, and 2 the one before it.
func resolveVersion(arg string, fromEnd int) (dir string, version int, err error) {
	name, version, named := splitVersion(arg)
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
		return "", 0, fmt.Errorf("bundle %s has only %d of the %d versions needed; name a second bundle", name, len(numbers), fromEnd)
	}
	return dir, numbers[len(numbers)-fromEnd], nil
}

// splitVersion splits a BUNDLE[:VERSION] argument. named reports whether arg has a version.
func splitVersion(arg string) (dir string, version int, named bool) {
	if at := strings.LastIndex(arg, ":"); at > 0 {
		if version, err := strconv.Atoi(arg[at+1:]); err == nil {
			return arg[:at], version, true
		}
	}
	return arg, 0, false
}

func writeIndentedJSON(w io.Writer, v any) error {
	out := json.NewEncoder(w)
	out.SetIndent("", "  ")
	return out.Encode(v)
}

func showBundle(w io.Writer, d bundle.Description) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintf(t, "model\t%s, version %d\n", d.Model, d.Version)
	fmt.Fprintf(t, "size\t%s, %s\n", bytesize.Decimal(d.Bytes, bytesize.ThreeDigits), modelSize(d))
	for _, p := range d.Inputs {
		fmt.Fprintf(t, "input\t%v\n", p)
	}
	showColumns(t, d.Preprocessing)
	for _, p := range d.Outputs {
		fmt.Fprintf(t, "output\t%v\n", p)
	}
	if p := d.Preprocessing; p != nil && len(p.Labels) > 0 {
		fmt.Fprintf(t, "labels\t%d: %q … %q\n", len(p.Labels), p.Labels[0], p.Labels[len(p.Labels)-1])
	}
	for _, name := range slices.Sorted(maps.Keys(d.Metrics)) {
		fmt.Fprintf(t, "%s\t%v\n", name, d.Metrics[name])
	}
	for _, b := range d.Baseline {
		fmt.Fprintf(t, "%s\t%s, quartiles %.3g to %.3g, range %.3g to %.3g\n",
			b.Name, spread(b), b.Quantiles.P25, b.Quantiles.P75, b.Quantiles.Least, b.Quantiles.Most)
	}
	for _, name := range slices.Sorted(maps.Keys(d.Provenance)) {
		fmt.Fprintf(t, "%s\t%s\n", name, d.Provenance[name])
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

// minShift is the smallest change in the mean of a model input or output, in standard deviations, that gorun bundle
// diff reports.
const minShift = 0.1

// spread formats a distribution as its mean and standard deviation.
func spread(b baseline.Distribution) string { return fmt.Sprintf("%.3g ± %.2g", b.Mean, b.Deviation) }

func showDifference(w io.Writer, d bundle.Difference) error {
	if !d.Graph && len(d.Weights)+len(d.Metrics)+len(d.Provenance)+len(d.Modules)+len(d.Columns) == 0 && d.From.Signed == d.To.Signed {
		_, err := fmt.Fprintln(w, "no difference")
		return err
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintf(t, "\t%s, version %d\t%s, version %d\n", d.From.Model, d.From.Version, d.To.Model, d.To.Version)
	if d.Graph {
		fmt.Fprintf(t, "graph\t%s\tchanged, %s\n", modelSize(d.From), modelSize(d.To))
	}
	for _, f := range d.Columns {
		fmt.Fprintf(t, "column %q\t%s\t%s\n", f.Name, cmp.Or(f.From, "-"), cmp.Or(f.To, "-"))
	}
	for _, c := range d.Weights {
		if c.Why != "" {
			fmt.Fprintf(t, "%s\t\t%s\n", c.Name, c.Why)
			continue
		}
		fmt.Fprintf(t, "%s\tnorm %.3g\tmoved by %.3g, largest change %.3g\n", c.Name, c.Norm, c.Distance, c.Most)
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
		if was, ok := before[b.Name]; ok && math.Abs(b.Shift(was)) >= minShift {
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
	if gone+added > 0 { // different programs wrote the versions; --json lists every module
		fmt.Fprintf(t, "modules\t%d only in this version\t%d only in this version\n", gone, added)
	}
	if d.From.Signed != d.To.Signed {
		fmt.Fprintf(t, "signed\t%t\t%t\n", d.From.Signed, d.To.Signed)
	}
	return t.Flush()
}

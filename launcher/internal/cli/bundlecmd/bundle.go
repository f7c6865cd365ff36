// Package bundlecmd implements the commands that create, inspect, sign and publish model bundles: bundle and export.
package bundlecmd

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/modelarg"
	"github.com/gorun-ml/gorun/launcher/words"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/signature"
)

// Commands returns gorun bundle and gorun export.
func Commands(env *cli.Env) []*cobra.Command {
	return []*cobra.Command{bundleCommand(env), exportCommand()}
}

const bundleSubcommands = "add|verify|show|diff|drop|measure|quantize|keygen|sign|push|pull|promote|history|image|audit"

func bundleCommand(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "bundle {" + bundleSubcommands + "} …", Short: "Inspect, sign and publish model bundles for serving", DisableFlagsInUseLine: true,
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
				return launcher.Usage("bundle: missing subcommand; usage: gorun bundle {" + bundleSubcommands + "}")
			}
			return launcher.Usage(fmt.Sprintf("bundle: %s: want one of %s", args[0], bundleSubcommands))
		},
		PersistentPreRun: func(cmd *cobra.Command, _ []string) { // escape column and class names, which come from the bundle
			cmd.SetOut(words.Escaped(cmd.OutOrStdout()))
			cmd.SetErr(words.Escaped(cmd.ErrOrStderr()))
		},
		RunE: func(*cobra.Command, []string) error { return nil },
	}
	cmd.AddCommand(
		addCommand(), verifyCommand(), showCommand(), diffCommand(), dropCommand(), measureCommand(), quantizeCommand(),
		keygenCommand(), signCommand(), pushCommand(env), pullCommand(env), promoteCommand(env), historyCommand(env),
		imageCommand(env), auditCommand(),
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
			keys, err := modelarg.TrustedKeys(key)
			if err != nil {
				return cli.Refuse("bundle verify", err)
			}
			for _, name := range args {
				dir, err := bundle.Fetch(cmd.Context(), name)
				if err != nil {
					return cli.Refuse("bundle verify", err)
				}
				if _, err := signature.Verify(dir, keys); err != nil {
					return cli.Refuse("bundle verify", err)
				}
				digest, err := bundle.Digest(dir)
				if err != nil {
					return cli.Refuse("bundle verify", err)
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
				_, _, named = modelarg.SplitVersion(args[0])
			}
			if !named {
				return launcher.Usage("bundle drop: missing version; usage: gorun bundle drop BUNDLE:VERSION")
			}
			dir, _, _ := modelarg.SplitVersion(args[0])
			_, version, err := resolveVersion(args[0], 1)
			if err == nil {
				err = bundle.Drop(dir, version)
			}
			if err != nil {
				return cli.Refuse("bundle drop", err)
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
	name, version, named := modelarg.SplitVersion(arg)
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

func writeIndentedJSON(w io.Writer, v any) error {
	out := json.NewEncoder(w)
	out.SetIndent("", "  ")
	return out.Encode(v)
}

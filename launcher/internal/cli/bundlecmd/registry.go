package bundlecmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/modelarg"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/registry"
)

func pushCommand(env *cli.Env) *cobra.Command {
	var key string
	var plain bool
	cmd := &cobra.Command{
		Use: "push BUNDLE HOST/NAME:TAG", Short: "Push a bundle to an OCI registry", DisableFlagsInUseLine: true,
		Long: `Verify a bundle and push it, with its signature, to an OCI registry as a
ModelPack artifact. The credentials stored by docker login are used.`,
		Example: "  gorun bundle push out/mnist registry.example.com/mnist:2",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 2 {
				return launcher.Usage("bundle push: expected a bundle and a destination; usage: gorun bundle push BUNDLE HOST/NAME:TAG")
			}
			keys, err := modelarg.TrustedKeys(key)
			if err != nil {
				return cli.Refuse("bundle push", err)
			}
			to, err := registry.Open(args[1], modelarg.PlainHTTP(cmd, plain))
			if err != nil {
				return cli.Refuse("bundle push", err)
			}
			return modelarg.Transfer(env, cmd, "bundle push", func(ctx context.Context) error {
				dir, err := bundle.Fetch(ctx, args[0])
				if err != nil {
					return err
				}
				digest, err := registry.Push(ctx, dir, keys, to)
				if err != nil {
					return err
				}
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "pushed %s to %v: %s\n", args[0], to, digest)
				return err
			})
		},
	}
	registryFlags(cmd, &key, &plain)
	return cmd
}

func pullCommand(env *cli.Env) *cobra.Command {
	var key, output string
	var plain, replace bool
	cmd := &cobra.Command{
		Use: "pull HOST/NAME:TAG [-o DIR]", Short: "Pull a bundle from an OCI registry", DisableFlagsInUseLine: true,
		Long: `Download a bundle that was uploaded with gorun bundle push. The output directory
appears only after all digests, and with --key the signature, are verified.`,
		Example: "  gorun bundle pull registry.example.com/mnist:2 -o mnist",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 {
				return launcher.Usage("bundle pull: expected one reference; usage: gorun bundle pull HOST/NAME:TAG [-o DIR]")
			}
			keys, err := modelarg.TrustedKeys(key)
			if err != nil {
				return cli.Refuse("bundle pull", err)
			}
			from, err := registry.Open(args[0], modelarg.PlainHTTP(cmd, plain))
			if err != nil {
				return cli.Refuse("bundle pull", err)
			}
			return modelarg.Transfer(env, cmd, "bundle pull", func(ctx context.Context) error {
				folder, digest, err := registry.Pull(ctx, from, output, replace, keys)
				if err != nil {
					return err
				}
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "pulled %v to %s: %s\n", from, folder, digest)
				return err
			})
		},
	}
	registryFlags(cmd, &key, &plain)
	cmd.Flags().BoolVar(&replace, "replace", false, "replace the bundle in the output directory; gorun serve then reloads it")
	cmd.Flags().StringVarP(&output, "output", "o", "", "write the bundle to `DIR`, whose name becomes the model's (default: its name when pushed)")
	return cmd
}

func registryFlags(cmd *cobra.Command, key *string, plain *bool) {
	cmd.Flags().StringVar(key, "key", "", "require the bundle to be signed by a public key in `FILE` (PEM)")
	cmd.Flags().BoolVar(plain, "plain-http", false, "use HTTP without TLS (default: only for registries on this machine)")
}

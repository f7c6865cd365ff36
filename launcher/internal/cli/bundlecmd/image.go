package bundlecmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/text/bytesize"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/modelarg"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/image"
	"github.com/gorun-ml/gorun/serving/registry"
)

func imageCommand(env *cli.Env) *cobra.Command {
	var key, output, program string
	var plain bool
	cmd := &cobra.Command{
		Use: "image BUNDLE -o {DIR|HOST/NAME:TAG}", Short: "Build a container image that serves a bundle", DisableFlagsInUseLine: true,
		Long: `Build a container image that contains a bundle and this gorun executable. No
container engine is needed. The image is written to a directory as an OCI
layout, or pushed to a registry. It serves the model on port 8080 as the user
nobody, also when it is run with the argument "serve", as SageMaker does. The
build is reproducible: the same bundle and gorun produce the same digest.`,
		Example: "  gorun bundle image out/mnist -o registry.example.com/mnist:2",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 || output == "" {
				return launcher.Usage("bundle image: expected a bundle and -o; usage: gorun bundle image BUNDLE -o {DIR|HOST/NAME:TAG}")
			}
			keys, err := modelarg.TrustedKeys(key)
			if err != nil {
				return cli.Refuse("bundle image", err)
			}
			if program == "" {
				if program, err = cli.Executable(); err != nil {
					return cli.Refuse("bundle image", err)
				}
			}
			dir, err := bundle.Fetch(cmd.Context(), args[0])
			if err != nil {
				return cli.Refuse("bundle image", err)
			}
			layout, to := output, (*registry.Repository)(nil)
			if modelarg.InRegistry(output) {
				if to, err = registry.Open(output, modelarg.PlainHTTP(cmd, plain)); err != nil {
					return cli.Refuse("bundle image: -o", err)
				}
			}
			return modelarg.Transfer(env, cmd, "bundle image", func(ctx context.Context) (err error) {
				if to != nil {
					var temp string
					if temp, err = os.MkdirTemp("", "gorun-image-"); err != nil {
						return err
					}
					defer func() { err = errors.Join(err, os.RemoveAll(temp)) }()
					layout = filepath.Join(temp, "layout")
				}
				made, err := image.Write(ctx, layout, dir, keys, program)
				if err == nil && to != nil {
					_, err = registry.PushImage(ctx, layout, made.Tag, to)
				}
				if err != nil {
					return err
				}
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s serves %s on %s, %s: %s\n",
					output, args[0], made.Platform, bytesize.Decimal(made.Bytes, bytesize.ThreeDigits), made.Digest)
				return err
			})
		},
	}
	cmd.Flags().StringVarP(&output, "output", "o", "", "write an OCI layout to `DIR`, or push the image to HOST/NAME:TAG")
	cmd.Flags().StringVar(&program, "gorun", "", "put the Linux gorun executable `FILE` in the image (default: this one)")
	registryFlags(cmd, &key, &plain)
	return cmd
}

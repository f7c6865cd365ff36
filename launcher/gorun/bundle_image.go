//go:build !train

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/image"
	"github.com/gorun-ml/gorun/serving/registry"
)

func (c *command) imageCommand() *cobra.Command {
	var key, output, program string
	var plain bool
	cmd := &cobra.Command{
		Use: "image BUNDLE -o {FOLDER|HOST/NAME:TAG}", Short: "Make a container image that serves a bundle", DisableFlagsInUseLine: true,
		Long: "Make a container image of a bundle and this program, without a container engine: as an OCI\n" +
			"layout in a folder, or in a registry. It serves the model on port 8080, as nobody, and does\n" +
			"so too if it is run with the argument serve, as SageMaker does. The same bundle and the same\n" +
			"gorun give the same digest.",
		Example: "  gorun bundle image out/mnist -o registry.example.com/mnist:2",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 || output == "" {
				return launcher.Usage("bundle image: of what, to where? gorun bundle image BUNDLE -o {FOLDER|HOST/NAME:TAG}")
			}
			keys, err := trusted(key)
			if err != nil {
				return refused("bundle image", err)
			}
			if program == "" {
				if program, err = itself(); err != nil {
					return refused("bundle image", err)
				}
			}
			dir, err := bundle.Fetch(cmd.Context(), args[0])
			if err != nil {
				return refused("bundle image", err)
			}
			layout, to := output, (*registry.Repository)(nil)
			if inRegistry(output) {
				if to, err = registry.Open(output, plainly(cmd, plain)); err != nil {
					return refused("bundle image: -o", err)
				}
			}
			return c.untilSignalled(cmd, "bundle image", func(ctx context.Context) (err error) {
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
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s serves %s on %s, %s: %s\n", output, args[0], made.Platform, inBytes(made.Bytes), made.Digest)
				return err
			})
		},
	}
	cmd.Flags().StringVarP(&output, "output", "o", "", "write an OCI layout to `FOLDER`, or send the image to HOST/NAME:TAG")
	cmd.Flags().StringVar(&program, "gorun", "", "the gorun that serves, a `FILE` for Linux (default: this one)")
	registryFlags(cmd, &key, &plain)
	return cmd
}

// inRegistry tells HOST/NAME:TAG from a folder, as container engines do: its first part has a
// dot or a port, or is localhost.
func inRegistry(output string) bool {
	host, _, nested := strings.Cut(output, "/")
	return nested && host != "" && host[0] != '.' && (host == "localhost" || strings.ContainsAny(host, ".:"))
}

//go:build !train

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

func exportCommand() *cobra.Command {
	var output, run string
	cmd := &cobra.Command{
		Use: "export [--run RUN] {DIR|s3://BUCKET/PREFIX}[/step-N] -o BUNDLE", Short: "Make a serving bundle of a checkpoint", DisableFlagsInUseLine: true,
		Long: "Add a checkpoint's model to a bundle, which gorun serve and other tools read. Without a step\n" +
			"it is the newest of the latest run that is whole, or of RUN: gorun checkpoints lists them.\n" +
			"The program must have noted its network: see docs/guides/serving.md. The same checkpoint gives the same bytes.",
		Example: "  gorun export ck -o out/mnist",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 || output == "" {
				return launcher.Usage("export: of what, to where? gorun export CHECKPOINT -o BUNDLE")
			}
			meta, tensors, path, err := readCheckpoint(cmd.Context(), args[0], run)
			if err != nil {
				return &launcher.Refusal{Status: control.StatusCheckpoint, Text: "export: " + err.Error()}
			}
			version, added, err := export.Checkpoint(output, meta, tensors)
			if errors.As(err, new(*checkpoint.IOError)) {
				return &launcher.Refusal{Status: control.StatusCheckpoint, Text: "export: " + err.Error()}
			} else if err != nil {
				return refused("export", fmt.Errorf("%s: %w", path, err))
			}
			was := "is"
			if !added {
				was = "was already"
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s %s %s, version %d\n", path, was, output, version)
			return err
		},
	}
	cmd.Flags().StringVarP(&output, "output", "o", "", "`FOLDER` or address of the bundle, which names the model")
	cmd.Flags().StringVar(&run, "run", "", "`RUN` whose newest checkpoint it is (default: the latest)")
	return cmd
}

// readCheckpoint reads the checkpoint of that path, or the newest of a run in an archive.
func readCheckpoint(ctx context.Context, address, run string) (checkpoint.Meta, []checkpoint.Tensor, string, error) {
	archive, step, one := checkpoint.Split(address)
	if !one {
		archive = address
	}
	a, err := checkpoint.Open(archive, os.LookupEnv)
	if err != nil {
		return checkpoint.Meta{}, nil, "", err
	}
	defer a.Close()
	if one && run != "" {
		return checkpoint.Meta{}, nil, "", fmt.Errorf("%s is one checkpoint: leave out --run, or the step", address)
	}
	if one {
		meta, tensors, err := a.Read(ctx, step)
		if err != nil {
			there, unlisted := a.List(ctx, false)
			if unlisted == nil && !slices.ContainsFunc(there, func(e checkpoint.Entry) bool { return e.Step == step }) {
				err = fmt.Errorf("%s: %w: gorun checkpoints %s lists those that are there", address, checkpoint.ErrNone, archive)
			}
		}
		return meta, tensors, address, err
	}
	if run != "" {
		if run, err = a.Find(ctx, run); err != nil {
			return checkpoint.Meta{}, nil, "", err
		}
	}
	found, err := a.Latest(ctx, run)
	return found.Meta, found.Tensors, found.Path, err
}

package bundlecmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

func exportCommand() *cobra.Command {
	var output, run string
	cmd := &cobra.Command{
		Use: "export [--run RUN] {DIR|s3://BUCKET/PREFIX}[/step-N] -o BUNDLE", Short: "Export a checkpoint as a bundle for serving", DisableFlagsInUseLine: true,
		Long: `Add a checkpoint's model to a bundle, which gorun serve and other tools can load.
Without a step, export uses the newest intact checkpoint of RUN, or of the latest
run; gorun checkpoints lists them. The training program must have recorded its
network in the checkpoint: see docs/guides/bundles.md. Exporting the same
checkpoint always produces the same bytes.`,
		Example: "  gorun export ck -o out/mnist",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 || output == "" {
				return launcher.Usage("export: expected a checkpoint and -o; usage: gorun export CHECKPOINT -o BUNDLE")
			}
			meta, tensors, path, err := readCheckpoint(cmd.Context(), args[0], run)
			if err != nil {
				return &launcher.Refusal{Status: control.StatusCheckpoint, Text: "export: " + err.Error()}
			}
			version, added, err := export.Checkpoint(output, meta, tensors)
			if errors.As(err, new(*checkpoint.IOError)) {
				return &launcher.Refusal{Status: control.StatusCheckpoint, Text: "export: " + err.Error()}
			} else if err != nil {
				return cli.Refuse("export", fmt.Errorf("%s: %w", path, err))
			}
			if version == 0 {
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s was not exported, because %s is true\n", path, control.BenchmarkVariable)
				return err
			}
			was := "was exported to"
			if !added {
				was = "was already exported to"
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s %s %s, version %d\n", path, was, output, version)
			return err
		},
	}
	cmd.Flags().StringVarP(&output, "output", "o", "", "write to the bundle at `DIR`, a path or URL whose last element names the model")
	cmd.Flags().StringVar(&run, "run", "", "export the newest checkpoint of `RUN` (default: the latest run)")
	return cmd
}

// readCheckpoint returns the metadata, tensors and path of a checkpoint. address is either a single checkpoint or a
// checkpoint directory. In a directory, it reads the newest checkpoint of the named run, or of the latest run if
// run is empty.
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
		return checkpoint.Meta{}, nil, "", fmt.Errorf("%s is a single checkpoint; omit either --run or the step", address)
	}
	if one {
		meta, tensors, err := a.Read(ctx, step)
		if err != nil {
			there, unlisted := a.List(ctx, false)
			if unlisted == nil && !slices.ContainsFunc(there, func(e checkpoint.Entry) bool { return e.Step == step }) {
				err = fmt.Errorf("%s: %w: gorun checkpoints %s lists the available ones", address, checkpoint.ErrNone, archive)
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

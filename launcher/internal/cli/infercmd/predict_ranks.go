package infercmd

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/cmdline"
	"github.com/gorun-ml/gorun/launcher/internal/cli/modelarg"
	"github.com/gorun-ml/gorun/serving/predict"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// predictName is the hidden subcommand that each rank of gorun predict runs.
const predictName = "predict-rank"

// predictRanks runs the prediction as a job on the selected hosts.
func predictRanks(env *cli.Env, cmd *cobra.Command, output string) error {
	self, err := cli.Executable()
	if err != nil {
		return cli.Refuse("predict", err)
	}
	o := &env.Options
	o.Program, o.Args, o.Own = self, []string{predictName, output}, true
	o.RestartsSet = true // finished parts of the output are kept, so restarting all ranks is safe too
	if o.NP, err = env.NumRanks(cmd); err != nil {
		return err
	}
	o.Command = os.Args[1:]
	o.ProgramAt = len(o.Command)
	return env.Launch()
}

// predictRankCommand returns the command that the ranks of gorun predict run. Running it exits the process.
func predictRankCommand() *cobra.Command {
	return &cobra.Command{
		Use: predictName, Hidden: true, DisableFlagParsing: true, Args: cmdline.Args(1, 1),
		Run: func(_ *cobra.Command, args []string) {
			worker.Main(func(ctx context.Context) error {
				plan, err := predict.Read(args[0])
				if err != nil {
					return worker.BadInput(err)
				}
				open, err := modelarg.Engine(plan.Engine).ConsumingOpener(1)
				if err != nil {
					return worker.BadInput(err)
				}
				w, err := predict.NewWorker(plan, open)
				if err != nil {
					return worker.BadInput(err)
				}
				return worker.Run(ctx, new(worker.State), func(ctx context.Context, s *worker.Session) error {
					last := time.Now()
					err := predict.Share(ctx, w, s.Comm(), func(parts int) {
						if now := time.Now(); now.Sub(last) >= progressInterval {
							last = now
							s.Log("%d of %d rows", plan.RowsDone(parts), plan.Rows)
						}
					})
					if errors.As(err, new(*predict.InputError)) {
						return worker.BadInput(err)
					}
					if errors.As(err, new(*fs.PathError)) {
						return &checkpoint.IOError{What: "answers", Err: err}
					}
					return err
				})
			})
		},
	}
}

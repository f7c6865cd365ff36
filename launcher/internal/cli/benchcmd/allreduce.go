package benchcmd

import (
	"context"
	"flag"
	"io"
	"os"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/internal/allreducebench"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/cmdline"
	"github.com/gorun-ml/gorun/worker"
)

// rankName is the name of the hidden subcommand that each rank of gorun bench allreduce runs.
const rankName = "allreduce-rank"

func allreduceCommand(env *cli.Env) *cobra.Command {
	var o allreducebench.Options
	cmd := &cobra.Command{
		Use: "allreduce [flags]", Short: "Benchmark all-reduce latency and bandwidth", Args: cmdline.Args(0, 0), DisableFlagsInUseLine: true,
		Long: `Time float32 sum all-reduces across ranks on this machine, verify the results,
and print one CSV line per message size:
  peer,np,bytes,iters,min_us,median_us,p99_us,algbw_GBs,busbw_GBs`,
		Example: "  gorun bench allreduce -np 4 -s 64K,16M",
		RunE:    func(cmd *cobra.Command, _ []string) error { return runAllReduce(env, cmd, &o) },
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.StringVarP(&env.Ranks, "np", "n", "", "run `N` ranks; also -np (default: one per core)")
	f.AddGoFlagSet(benchFlags(&o))
	_ = f.MarkHidden("ranks") // set by -np
	f.BoolVar(&env.Options.Oversubscribe, "oversubscribe", false, "allow more than 64 ranks per core")
	return cmd
}

func benchFlags(o *allreducebench.Options) *flag.FlagSet {
	fs := flag.NewFlagSet(rankName, flag.ContinueOnError)
	fs.SetOutput(io.Discard)
	o.Flags(fs)
	return fs
}

// runAllReduce implements gorun bench allreduce. It launches a job whose ranks run this executable.
func runAllReduce(env *cli.Env, cmd *cobra.Command, b *allreducebench.Options) error {
	if err := b.Check(); err != nil {
		return launcher.Usage(err.Error())
	}
	self, err := cli.Executable()
	if err != nil {
		return cli.Refuse("bench", err)
	}
	o := &env.Options
	o.Program, o.Args, o.Own = self, []string{rankName}, true
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if benchFlags(new(allreducebench.Options)).Lookup(f.Name) != nil {
			o.Args = append(o.Args, "-"+f.Name+"="+f.Value.String())
		}
	})
	if o.NP, err = env.NumRanks(cmd); err != nil {
		return err
	}
	if b.Transport == allreducebench.InProcess { // one process runs all ranks
		o.Args = append(o.Args, "-ranks="+strconv.Itoa(o.NP))
		o.NP = 1
	} else {
		o.Transport, o.Encrypt = b.Transport, b.Encrypt
	}
	o.Command = os.Args[1:]
	o.ProgramAt = len(o.Command)
	o.Restarts, o.StartTimeout, o.Grace = 0, launcher.DefaultStartTimeout, launcher.DefaultGrace
	o.Bind, o.Checkpoint.Keep = launcher.DefaultBind, launcher.DefaultKeep
	return env.Launch()
}

// rankCommand returns the hidden subcommand that each rank of gorun bench allreduce runs. The subcommand exits the
// process when it is done.
func rankCommand() *cobra.Command {
	return &cobra.Command{
		Use: rankName, Hidden: true, DisableFlagParsing: true,
		Run: func(_ *cobra.Command, args []string) {
			var o allreducebench.Options
			fs := benchFlags(&o)
			worker.Main(func(ctx context.Context) error {
				if err := fs.Parse(args); err != nil {
					return worker.BadInput(err)
				}
				return o.Run(ctx)
			})
		},
	}
}

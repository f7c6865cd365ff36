package main

import (
	"context"
	"flag"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/benchmarks/allreduce/bench"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/worker"
)

// rankName is the name of the hidden subcommand that each rank of gorun bench allreduce runs.
const rankName = "allreduce-rank"

func (c *command) benchCommand(jobFlags *pflag.FlagSet) *cobra.Command {
	cmd := &cobra.Command{
		Use: "bench {allreduce|scaling} [flags]", Short: "Benchmark all-reduce, or measure how a program scales", DisableFlagsInUseLine: true,
		Example: "  gorun bench scaling -np 1,2,4 train.go",
		Args:    cobra.ArbitraryArgs,
		RunE: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 {
				return launcher.Usage("bench " + args[0] + ": unknown benchmark; use gorun bench allreduce or gorun bench scaling")
			}
			return launcher.Usage("bench: missing benchmark name; use gorun bench allreduce or gorun bench scaling")
		},
	}
	cmd.AddCommand(c.allreduceCommand(), c.scalingCommand(jobFlags))
	return cmd
}

func (c *command) allreduceCommand() *cobra.Command {
	var o bench.Options
	cmd := &cobra.Command{
		Use: "allreduce [flags]", Short: "Benchmark all-reduce latency and bandwidth", Args: arguments(0, 0), DisableFlagsInUseLine: true,
		Long: `Time float32 sum all-reduces across ranks on this machine, verify the results,
and print one CSV line per message size:
  peer,np,bytes,iters,min_us,median_us,p99_us,algbw_GBs,busbw_GBs`,
		Example: "  gorun bench allreduce -np 4 -s 64K,16M",
		RunE:    func(cmd *cobra.Command, _ []string) error { return c.bench(cmd, &o) },
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.StringVarP(&c.ranks, "np", "n", "", "run `N` ranks; also -np (default: one per core)")
	f.AddGoFlagSet(benchFlags(&o))
	_ = f.MarkHidden("ranks") // set by -np
	f.BoolVar(&c.options.Oversubscribe, "oversubscribe", false, "allow more than 64 ranks per core")
	return cmd
}

func benchFlags(o *bench.Options) *flag.FlagSet {
	fs := flag.NewFlagSet(rankName, flag.ContinueOnError)
	fs.SetOutput(io.Discard)
	o.Flags(fs)
	return fs
}

// bench implements gorun bench allreduce. It launches a job whose ranks run this executable.
func (c *command) bench(cmd *cobra.Command, b *bench.Options) error {
	if err := b.Check(); err != nil {
		return launcher.Usage(err.Error())
	}
	self, err := itself()
	if err != nil {
		return refused("bench", err)
	}
	o := &c.options
	o.Program, o.Args, o.Own = self, []string{rankName}, true
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if benchFlags(new(bench.Options)).Lookup(f.Name) != nil {
			o.Args = append(o.Args, "-"+f.Name+"="+f.Value.String())
		}
	})
	if o.NP, err = c.np(cmd); err != nil {
		return err
	}
	if b.Transport == bench.InProcess { // one process runs all ranks
		o.Args = append(o.Args, "-ranks="+strconv.Itoa(o.NP))
		o.NP = 1
	} else {
		o.Transport, o.Encrypt = b.Transport, b.Encrypt
	}
	o.Command = os.Args[1:]
	o.ProgramAt = len(o.Command)
	o.Restarts, o.StartTimeout, o.Grace = 0, launcher.DefaultStartTimeout, launcher.DefaultGrace
	o.Bind, o.Checkpoint.Keep = launcher.DefaultBind, launcher.DefaultKeep
	return c.launch()
}

// rankCommand returns the hidden subcommand that each rank of gorun bench allreduce runs. The subcommand exits the
// process when it is done.
func rankCommand() *cobra.Command {
	return &cobra.Command{
		Use: rankName, Hidden: true, DisableFlagParsing: true,
		Run: func(_ *cobra.Command, args []string) {
			var o bench.Options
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

// itself returns the path of this executable under the name it was invoked by, which may be a link with a
// different name.
func itself() (string, error) {
	self, err := os.Executable()
	if err != nil {
		return "", err
	}
	called, err := exec.LookPath(os.Args[0])
	if err != nil || !strings.Contains(called, string(os.PathSeparator)) {
		return self, nil
	}
	a, err := os.Stat(self)
	if err != nil {
		return "", err
	}
	if b, err := os.Stat(called); err == nil && os.SameFile(a, b) {
		return called, nil
	}
	return self, nil
}

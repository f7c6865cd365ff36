package benchcmd

import (
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/cmdline"
	"github.com/gorun-ml/gorun/launcher/internal/cli/hostsel"
	"github.com/gorun-ml/gorun/launcher/internal/scaling"
)

// scalingJobFlags are the job flags that gorun bench scaling passes to each of its jobs.
var scalingJobFlags = []string{
	"host", "join", "hostfile", "key", "on", "wait", "spread", "oversubscribe", "ssh", "nic", "bind", "env", "file",
	"device", "require-gpu", "transport", "encrypt", "deterministic", "verify-every", "stall", "host-timeout", "start-timeout",
}

// scalingCommand returns the gorun bench scaling command. It accepts some of the job flags.
func scalingCommand(env *cli.Env) *cobra.Command {
	var s scaling.Config
	cmd := &cobra.Command{
		Use: "scaling [flags] PROGRAM [ARGS...]", Short: "Measure how a program's throughput scales with the number of ranks",
		Long: "Run PROGRAM for a fixed number of steps at several job sizes. Print throughput,\n" +
			"speed-up, efficiency and the bottleneck, and predict larger sizes. No model is\n" +
			"saved. Flags such as --device, --spread and -x are passed to each job.",
		Example:     "  gorun bench scaling -np 1,2,4,8 train.go --batch 256",
		Annotations: map[string]string{cmdline.TakesProgram: "true"}, DisableFlagsInUseLine: true,
		RunE: func(cmd *cobra.Command, args []string) error { return runScaling(env, cmd, s, args) },
	}
	f := cmd.Flags()
	f.SetInterspersed(false)
	f.SortFlags = false
	f.VarP(&s.Ranks, "np", "n", "`SIZES` in ranks (default: 1,2,4,… up to all slots)")
	f.BoolVar(&s.Weak, "weak", false, "weak scaling: grow the global batch with the ranks")
	f.StringSliceVar(&s.Algorithms, "algorithm", nil, "all-reduce `NAMES`: ring, tree, parameter-server")
	f.IntVar(&s.Steps, "steps", 50, "time `N` steps of each job")
	f.IntVar(&s.Warmup, "warmup", 10, "run `N` untimed steps first")
	f.IntVar(&s.Repeats, "repeats", 3, "run each size `N` times")
	f.IntVar(&s.Threads, "threads", 0, "`N` threads per rank (default: as in the largest job)")
	f.Var(&s.Predict, "predict", "job `SIZES` to predict, or none (default: the next 2)")
	f.StringVarP(&s.Plot, "output", "o", "scaling.svg", "write the plot to `FILE`")
	f.BoolVar(&s.JSON, "json", false, "print JSON; the table goes to standard error")
	for _, name := range scalingJobFlags {
		shared := *env.JobFlags.Lookup(name)
		shared.Hidden = name != "host" && name != "join"
		f.AddFlag(&shared)
	}
	return cmd
}

func runScaling(env *cli.Env, cmd *cobra.Command, s scaling.Config, args []string) (err error) {
	if len(args) == 0 {
		return launcher.Usage("bench scaling: no program given; for example: gorun bench scaling -np 1,2,4 train.go")
	}
	s.Program, s.Args, s.Python = args[0], args[1:], launcher.IsPython(args[0])
	script := slices.IndexFunc(args, func(arg string) bool { return strings.HasSuffix(arg, ".py") })
	if s.Python && script > 0 {
		s.Program = args[script] // the script's name is more informative than the interpreter's
	}
	s.Forwarded, s.StartTimeout = env.Options.Forward, env.Options.StartTimeout+env.Hosts.Wait
	for _, name := range s.Algorithms {
		if err := launcher.CheckAlgorithm(name); err != nil {
			return err
		}
	}
	selector := hostsel.New(env)
	if err := selector.Select(cmd); err != nil || selector.Idle() {
		return err
	}
	if !cmd.Flags().Changed("np") {
		s.Ranks = scaling.Doublings(totalSlots(env))
	}
	typed := cmdline.Normalize(cmd, os.Args[3:])
	s.Flags = cmdline.FilterFlags(cmd, typed[:len(typed)-len(args)], scalingJobFlags)
	s.Environ, s.Stdout, s.Stderr = os.Environ(), os.Stdout, os.Stderr
	if err := s.Check(); err != nil {
		return err
	}
	if s.Gorun, err = cli.Executable(); err != nil {
		return err
	}
	env.Listen()
	executable, remove, err := env.Prebuild(args[0])
	if err != nil {
		return err
	}
	defer remove()
	s.Executable = executable
	return scaling.Run(s, env.Signals)
}

// totalSlots returns the total number of slots on the job's hosts, or the number of local CPUs if no hosts were
// given. A host without a slot count has one slot.
func totalSlots(env *cli.Env) (n int) {
	if len(env.Options.Hosts) == 0 {
		return launcher.Processors()
	}
	for _, h := range env.Options.Hosts {
		n += max(h.Slots, 1)
	}
	return n
}

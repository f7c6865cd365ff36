// Package sweepcmd implements gorun sweep, a hyperparameter search over a program's flags.
package sweepcmd

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/storage/location"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/cmdline"
	"github.com/gorun-ml/gorun/launcher/internal/cli/hostsel"
	"github.com/gorun-ml/gorun/launcher/sweep"
)

// Commands returns gorun sweep.
func Commands(env *cli.Env) []*cobra.Command {
	return []*cobra.Command{sweepCommand(env)}
}

// trialJobFlags are the job flags that a sweep passes to each trial.
var trialJobFlags = []string{
	"host", "hostfile", "join", "key", "on", "ssh", "nic", "bind", "env", "file", "device", "require-gpu", "transport", "encrypt", "deterministic",
	"restarts", "checkpoint-every", "on-nan", "verify-every", "stall", "host-timeout", "start-timeout", "grace", "tensorboard", "histograms", "no-mlflow",
	"max-steps", "algorithm", "threads",
}

// sweepFlags holds the flags of gorun sweep.
type sweepFlags struct {
	sweep.Config
	minimize, maximize string
}

// sweepCommand returns the gorun sweep command. It accepts some of the job flags.
func sweepCommand(env *cli.Env) *cobra.Command {
	var s sweepFlags
	cmd := &cobra.Command{
		Use: "sweep --minimize METRIC [flags] PROGRAM [ARGS...]", Short: "Run a hyperparameter search over a program's flags", DisableFlagsInUseLine: true,
		Long: `Search hyperparameters: run PROGRAM with values from the ranges (0.0..0.5, 1..8,
0.001..1log) and lists (a,b,c) in ARGS, and print the best command line. Rerun
the command to resume. Job flags such as --device and -x apply to each trial.`,
		Example:     "  gorun sweep --minimize loss --asha 1:27 train.go --lr 0.001..1log",
		Annotations: map[string]string{cmdline.TakesProgram: "true"},
		RunE:        func(cmd *cobra.Command, args []string) error { return runSweep(env, cmd, s, args) },
	}
	f := cmd.Flags()
	f.SetInterspersed(false)
	f.SortFlags = false
	f.StringVar(&s.minimize, "minimize", "", "minimize `METRIC`: loss, or one that PROGRAM reports")
	f.StringVar(&s.maximize, "maximize", "", "maximize `METRIC` instead")
	f.IntVar(&s.Trials, "trials", 30, "run `N` trials")
	f.StringVar(&s.ASHA, "asha", "", "ASHA `EPOCHS`; 1:27 keeps the best third at 1, 3 and 9")
	f.StringVar(&s.Sampler, "sampler", sweep.Samplers()[0], "sampler `NAME`: "+strings.Join(sweep.Samplers(), " or "))
	f.Uint64Var(&s.Seed, "seed", 1, "seed the sampler with `N`")
	f.StringVar(&s.Dir, "dir", "", "store the sweep in `DIR` (default: under ./sweeps)")
	f.StringVar(&s.Checkpoint, "checkpoint", "", "save checkpoints to `DIR`, s3://, gs:// or az://")
	f.IntVarP(&s.NP, "np", "n", 1, "run `N` ranks per trial")
	f.IntVar(&s.MaxNP, "max-np", 0, "grow promoted trials to `N` ranks if slots are free")
	f.BoolVar(&s.JSON, "json", false, "print the result as JSON")
	cmdline.WaitVar(f, &s.Patience, "wait for hosts for days instead of 2m; =TIME sets the limit")
	f.Lookup("wait").Hidden = true
	for _, name := range trialJobFlags {
		shared := *env.JobFlags.Lookup(name)
		shared.Hidden = name != "host" && name != "join"
		f.AddFlag(&shared)
	}
	return cmd
}

func runSweep(env *cli.Env, cmd *cobra.Command, s sweepFlags, args []string) (err error) {
	if err := s.check(args); err != nil {
		return err
	}
	s.Program, s.Args, s.Checkpoint = args[0], args[1:], location.Path(s.Checkpoint)
	s.Metric, s.Maximize = s.minimize+s.maximize, s.maximize != ""
	s.Patience = cmp.Or(s.Patience, launcher.DefaultElasticTimeout)
	if s.MaxNP == 0 && !launcher.IsPython(s.Program) { // a Python program's batch grows with its ranks, which changes its results
		s.MaxNP = math.MaxInt
	}
	typed := cmdline.Normalize(cmd, os.Args[2:])
	s.Flags = cmdline.FilterFlags(cmd, typed[:len(typed)-len(args)], trialJobFlags)
	s.Typed = append([]string{"gorun"}, cmdline.FilterFlags(cmd, s.Flags, slices.DeleteFunc(slices.Clone(trialJobFlags), needsCheckpoint(cmd)))...)
	if cmd.Flags().Changed("np") || s.MaxNP == 0 {
		s.Typed = append(s.Typed, "-np", strconv.Itoa(s.NP))
	}
	if cmd.ArgsLenAtDash() == 0 {
		s.Typed = append(s.Typed, "--")
	}
	selector := hostsel.New(env)
	if s.Hosts, err = hostLister(env, cmd, selector, s.NP); err != nil || selector.Idle() {
		return err
	}
	if s.Gorun, err = cli.Executable(); err != nil {
		return err
	}
	s.Shared, s.Environ, s.Stdout, s.Stderr = len(env.Hosts.Join) > 0, os.Environ(), os.Stdout, os.Stderr
	remove := func() {}
	defer func() { remove() }()
	s.Build = func() (string, error) {
		program, built, err := env.Prebuild(s.Program)
		if err == nil {
			remove = built
		}
		return program, err
	}
	s.Digest = launcher.ProgramDigest(cmd.Context(), s.Program, s.Args)
	env.Listen()
	return sweep.Run(cmd.Context(), s.Config, env.Signals)
}

func (s sweepFlags) check(args []string) error {
	switch {
	case len(args) == 0:
		return launcher.Usage("sweep: no program given; for example: gorun sweep --minimize loss train.go --lr 0.001..1log")
	case (s.minimize == "") == (s.maximize == ""):
		return launcher.Usage("sweep: give either --minimize or --maximize before the program, as in --minimize val_loss")
	case s.NP < 1:
		return launcher.Usage(fmt.Sprintf("-np %d: want at least 1 rank", s.NP))
	case s.MaxNP != 0 && s.MaxNP < s.NP:
		return launcher.Usage(fmt.Sprintf("--max-np %d: must be at least -np %d", s.MaxNP, s.NP))
	}
	if err := location.CheckFile(s.Dir); err != nil {
		return launcher.Usage("--dir " + err.Error())
	}
	if err := location.CheckStore(s.Checkpoint); err != nil {
		return launcher.Usage("--checkpoint " + err.Error())
	}
	return nil
}

// needsCheckpoint returns a function that reports whether the named flag, with its value in cmd, is valid only
// together with --checkpoint.
func needsCheckpoint(cmd *cobra.Command) func(name string) bool {
	return func(name string) bool {
		return name == "checkpoint-every" || name == "on-nan" && cmd.Flag(name).Value.String() == "restore"
	}
}

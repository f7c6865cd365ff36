package main

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/internal/storage/location"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/sweep"
)

// takesProgram is the key of a cobra annotation. It marks the subcommands whose own flags end at the PROGRAM
// argument, so that later flags go to the program.
const takesProgram = "program"

// flagsOfTrials are the job flags that a sweep passes to each trial.
var flagsOfTrials = []string{
	"host", "hostfile", "join", "key", "on", "ssh", "nic", "bind", "env", "file", "device", "transport", "encrypt", "deterministic",
	"restarts", "checkpoint-every", "on-nan", "verify-every", "stall", "start-timeout", "grace", "tensorboard", "histograms", "no-mlflow",
	"max-steps", "algorithm",
}

// sweepFlags holds the flags of gorun sweep.
type sweepFlags struct {
	sweep.Config
	minimize, maximize string
}

// sweepCommand returns the gorun sweep command. It reuses some of the root command's flags, which are in jobFlags.
func (c *command) sweepCommand(jobFlags *pflag.FlagSet) *cobra.Command {
	var s sweepFlags
	cmd := &cobra.Command{
		Use: "sweep --minimize METRIC [flags] PROGRAM [ARGS...]", Short: "Run a hyperparameter search over a program's flags", DisableFlagsInUseLine: true,
		Long: `Search hyperparameters: run PROGRAM with values from the ranges (0.0..0.5, 1..8,
0.001..1log) and lists (a,b,c) in ARGS, and print the best command line. Rerun
the command to resume. Job flags such as --device and -x apply to each trial.`,
		Example:     "  gorun sweep --minimize loss --asha 1:27 train.go --lr 0.001..1log",
		Annotations: map[string]string{takesProgram: "true"},
		RunE:        func(cmd *cobra.Command, args []string) error { return c.sweep(cmd, s, args) },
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
	f.Var(waitValue{&s.Patience}, "wait", "wait for hosts for days instead of 2m; =TIME sets the limit")
	f.Lookup("wait").NoOptDefVal, f.Lookup("wait").Hidden = longestWait, true
	for _, name := range flagsOfTrials {
		shared := *jobFlags.Lookup(name)
		shared.Hidden = name != "host" && name != "join"
		f.AddFlag(&shared)
	}
	return cmd
}

func (c *command) sweep(cmd *cobra.Command, s sweepFlags, args []string) (err error) {
	if err := s.check(args); err != nil {
		return err
	}
	s.Program, s.Args, s.Checkpoint = args[0], args[1:], location.Path(s.Checkpoint)
	s.Metric, s.Maximize = s.minimize+s.maximize, s.maximize != ""
	s.Patience = cmp.Or(s.Patience, launcher.DefaultElasticTimeout)
	if s.MaxNP == 0 && !launcher.IsPython(s.Program) { // a Python program's batch grows with its ranks, which changes its results
		s.MaxNP = math.MaxInt
	}
	typed := normalise(cmd, os.Args[2:])
	s.Flags = flagsAmong(cmd, typed[:len(typed)-len(args)], flagsOfTrials)
	s.Typed = append([]string{"gorun"}, flagsAmong(cmd, s.Flags, slices.DeleteFunc(slices.Clone(flagsOfTrials), needsCheckpoint(cmd)))...)
	if cmd.Flags().Changed("np") || s.MaxNP == 0 {
		s.Typed = append(s.Typed, "-np", strconv.Itoa(s.NP))
	}
	if cmd.ArgsLenAtDash() == 0 {
		s.Typed = append(s.Typed, "--")
	}
	if s.Hosts, err = c.hostsOfSweep(cmd, s.NP); err != nil || c.waits {
		return err
	}
	if s.Gorun, err = itself(); err != nil {
		return err
	}
	s.Shared, s.Environ, s.Stdout, s.Stderr = len(c.where.join) > 0, os.Environ(), os.Stdout, os.Stderr
	remove := func() {}
	defer func() { remove() }()
	s.Build = func() (string, error) {
		program, built, err := c.prebuild(s.Program)
		if err == nil {
			remove = built
		}
		return program, err
	}
	s.Digest = launcher.ProgramDigest(cmd.Context(), s.Program, s.Args)
	c.listen()
	return sweep.Run(cmd.Context(), s.Config, c.signals)
}

// prebuild compiles a program once, for a command that runs it in many jobs.
func (c *command) prebuild(program string) (path string, remove func(), err error) {
	o := launcher.Options{Program: program, Device: c.options.Device, Environ: os.Environ(), Stderr: os.Stderr}
	if err := o.Inherit(os.LookupEnv); err != nil {
		return "", nil, err
	}
	return launcher.Prebuild(o, c.signals)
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

// needsCheckpoint returns a predicate for the flags that a job rejects without --checkpoint.
func needsCheckpoint(cmd *cobra.Command) func(name string) bool {
	return func(name string) bool {
		return name == "checkpoint-every" || name == "on-nan" && cmd.Flag(name).Value.String() == "restore"
	}
}

// flagsAmong filters the command-line arguments in typed. It returns the flags whose long names are listed in
// names, with their values.
func flagsAmong(cmd *cobra.Command, typed, names []string) (picked []string) {
	for len(typed) > 0 && typed[0] != "--" {
		word, n := typed[0], 1
		name, long := strings.CutPrefix(word, "--")
		name, _, _ = strings.Cut(name, "=")
		f := cmd.Flags().Lookup(name)
		if !long {
			f = cmd.Flags().ShorthandLookup(word[1:2])
		}
		if (long || len(word) == 2) && takesNext(cmd, word) {
			n = 2
		}
		if slices.Contains(names, f.Name) {
			picked = append(picked, typed[:n]...)
		}
		typed = typed[n:]
	}
	return picked
}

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

	"github.com/gorun-ml/gorun/internal/location"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/sweep"
)

// takesProgram marks a command whose flags end at PROGRAM.
const takesProgram = "program"

// flagsOfTrials are those of a job that a sweep passes on to each of its own.
var flagsOfTrials = []string{
	"host", "hostfile", "join", "key", "on", "ssh", "nic", "bind", "env", "file", "device", "transport", "encrypt", "deterministic",
	"restarts", "checkpoint-every", "on-nan", "verify-every", "stall", "start-timeout", "grace", "tensorboard", "histograms", "no-mlflow",
	"max-steps", "algorithm",
}

// search is gorun sweep, as typed.
type search struct {
	sweep.Config
	minimize, maximize string
}

// sweepCommand shares the flags of trials with ofJobs.
func (c *command) sweepCommand(ofJobs *pflag.FlagSet) *cobra.Command {
	var s search
	cmd := &cobra.Command{
		Use: "sweep --minimize METRIC [flags] PROGRAM [ARGS...]", Short: "Search for the best values of a program's flags", DisableFlagsInUseLine: true,
		Long: "Run PROGRAM with values from the ranges (0.0..0.5, 1..8, 0.001..1log) and lists\n" +
			"(a,b,c) among its ARGS, and print the best command line. After an interruption\n" +
			"the same command goes on. Flags such as --device and -x go to each trial's job.",
		Example:     "  gorun sweep --minimize loss --asha 1:27 train.go --lr 0.001..1log",
		Annotations: map[string]string{takesProgram: "true"},
		RunE:        func(cmd *cobra.Command, args []string) error { return c.sweep(cmd, s, args) },
	}
	f := cmd.Flags()
	f.SetInterspersed(false)
	f.SortFlags = false
	f.StringVar(&s.minimize, "minimize", "", "loss, or a `METRIC` that the program reports")
	f.StringVar(&s.maximize, "maximize", "", "a `METRIC` that is better when it is higher")
	f.IntVar(&s.Trials, "trials", 30, "try `N` command lines")
	f.StringVar(&s.ASHA, "asha", "", "`EPOCHS` 1:27: the best third goes on at 1, 3, 9")
	f.StringVar(&s.Sampler, "sampler", sweep.Samplers()[0], "`NAME`: "+strings.Join(sweep.Samplers(), " or "))
	f.Uint64Var(&s.Seed, "seed", 1, "the sampler's seed, `N`")
	f.StringVar(&s.Dir, "dir", "", "keep the sweep in `DIR` (default: below sweeps)")
	f.StringVar(&s.Checkpoint, "checkpoint", "", "checkpoints in `DIR`, s3://, gs:// or az://")
	f.IntVarP(&s.NP, "np", "n", 1, "`N` ranks a trial")
	f.IntVar(&s.MaxNP, "max-np", 0, "winners grow to `N` ranks where slots are free")
	f.BoolVar(&s.JSON, "json", false, "the result for machines")
	f.Var(patience{&s.Patience}, "wait", "wait for hosts for days, not 2m; =TIME: so long")
	f.Lookup("wait").NoOptDefVal, f.Lookup("wait").Hidden = longestWait, true
	for _, name := range flagsOfTrials {
		shared := *ofJobs.Lookup(name)
		shared.Hidden = name != "host" && name != "join"
		f.AddFlag(&shared)
	}
	return cmd
}

func (c *command) sweep(cmd *cobra.Command, s search, args []string) (err error) {
	if err := s.check(args); err != nil {
		return err
	}
	s.Program, s.Args, s.Checkpoint = args[0], args[1:], location.Path(s.Checkpoint)
	s.Metric, s.Maximize = s.minimize+s.maximize, s.maximize != ""
	s.Patience = cmp.Or(s.Patience, launcher.DefaultElasticTimeout)
	if s.MaxNP == 0 && !launcher.IsPython(s.Program) { // whose batch grows with its ranks, which changes its results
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

// prebuild compiles a program once, for a command that runs it as many jobs.
func (c *command) prebuild(program string) (path string, remove func(), err error) {
	o := launcher.Options{Program: program, Device: c.options.Device, Environ: os.Environ(), Stderr: os.Stderr}
	if err := o.Inherit(os.LookupEnv); err != nil {
		return "", nil, err
	}
	return launcher.Prebuild(o, c.signals)
}

func (s search) check(args []string) error {
	switch {
	case len(args) == 0:
		return launcher.Usage("sweep: no program given: type gorun sweep --minimize loss train.go --lr 0.001..1log")
	case (s.minimize == "") == (s.maximize == ""):
		return launcher.Usage("sweep: give either --minimize or --maximize before the program, as in --minimize val_loss")
	case s.NP < 1:
		return launcher.Usage(fmt.Sprintf("-np %d: want at least 1 rank", s.NP))
	case s.MaxNP != 0 && s.MaxNP < s.NP:
		return launcher.Usage(fmt.Sprintf("--max-np %d: is less than -np %d", s.MaxNP, s.NP))
	}
	if err := location.CheckFile(s.Dir); err != nil {
		return launcher.Usage("--dir " + err.Error())
	}
	if err := location.CheckStore(s.Checkpoint); err != nil {
		return launcher.Usage("--checkpoint " + err.Error())
	}
	return nil
}

// needsCheckpoint finds the flags that a job without --checkpoint refuses.
func needsCheckpoint(cmd *cobra.Command) func(name string) bool {
	return func(name string) bool {
		return name == "checkpoint-every" || name == "on-nan" && cmd.Flag(name).Value.String() == "restore"
	}
}

// flagsAmong picks some flags, with their values, from a command's.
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

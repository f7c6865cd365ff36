package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/logs"
	"github.com/gorun-ml/gorun/internal/platform"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/reach"
	"github.com/gorun-ml/gorun/launcher/steer"
)

// command is one call of gorun.
type command struct {
	options launcher.Options
	ranks   string // -np as typed
	perNode string // --nproc-per-node as typed
	nodes   torchrunNodes
	where   where
	signals <-chan os.Signal
	listen  func(more ...os.Signal) // begins to take signals instead of dying from them
	status  int
	kept    int          // free slots that are kept for others, who wait
	waits   bool         // another task of the same step launches, or another node
	arrives bool         // it joins the other nodes of a platform, as a job does and a sweep doesn't
	lobby   *reach.Lobby // where those arrive, on the first
	vigil   *os.File     // its end tells the other tasks of this step that this one's has come
}

func (c *command) root() *cobra.Command {
	root := &cobra.Command{
		Use:                   "gorun [flags] PROGRAM [ARGS...]",
		Short:                 "Train on several ranks",
		Long:                  long,
		Example:               examples,
		Version:               version(),
		Args:                  cobra.ArbitraryArgs,
		SilenceErrors:         true,
		SilenceUsage:          true,
		DisableFlagsInUseLine: true,
		RunE:                  c.run,
		ValidArgsFunction: func(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
			return nil, cobra.ShellCompDirectiveDefault // files
		},
	}
	o := &c.options
	f := root.Flags()
	f.SetInterspersed(false)
	f.SortFlags = false
	f.StringVarP(&c.ranks, "np", "n", "", fmt.Sprintf("ranks; also -np `N` (default: one a core, %d)", launcher.Processors()))
	f.IntVar(&o.Restarts, "restarts", launcher.DefaultRestarts, "start dead ranks anew, `N` times")
	f.IntVar(&o.MinNP, "min-np", 0, "go on with `N` ranks if hosts are lost (default: -np)")
	f.IntVar(&o.MaxNP, "max-np", 0, "grow to `N` ranks as hosts have slots (default: -np)")
	durationVar(f, &o.ElasticTimeout, "elastic-timeout", launcher.DefaultElasticTimeout, "`TIME` to wait for hosts below --min-np")
	f.IntVar(&o.Spares, "spares", 0, "keep `N` more ready to take a dead rank's place")
	f.StringVar(&o.Checkpoint.Dir, "checkpoint", "", "keep checkpoints in `DIR`, s3://, gs:// or az://")
	f.Var(every{&o.Checkpoint, &o.EverySet}, "checkpoint-every", "every `STEPS` or time (10m); 0: only at the end")
	f.IntVar(&o.Checkpoint.Keep, "checkpoint-keep", launcher.DefaultKeep, "keep the newest `N`")
	durationVar(f, &o.Checkpoint.KeepFor, "checkpoint-keep-for", 0, "keep each for `TIME` at least")
	f.StringVar(&o.Guards.OnNaN, "on-nan", control.OnNaNStop, "a value is not finite: stop, skip or restore")
	f.IntVar(&o.Guards.VerifyEvery, "verify-every", control.DefaultVerifyEvery, "compare ranks' state every `STEPS`; 0: never")
	f.Var(resumption{&o.Checkpoint}, "resume", "go on from the newest checkpoint; =RUN: of RUN")
	f.Lookup("resume").NoOptDefVal = "true"
	f.IntVar(&o.Guards.StopAfter, "stop-after", 0, "save and stop after so many `EPOCHS`")
	_ = f.MarkHidden("stop-after") // the flag exists
	f.IntVar(&o.Guards.MaxSteps, "max-steps", 0, "save and end with status 0 after `N` steps")
	f.StringVar(&o.Output, "output", "", "keep what ranks write in `DIR`/rank-N.log")
	f.StringVar(&o.Metrics, "metrics", "", "write a line of JSON a step to `FILE`")
	f.StringVar(&o.Verdict, "verdict", "", "write how the job ended to `FILE`, as JSON")
	f.StringVar(&o.Flight, "flight", "", "leave what ranks did last before a failure in `DIR`")
	f.BoolVar(&o.Gang, "gang", false, "the program does not call worker.Run")
	f.BoolVarP(&o.Quiet, "quiet", "q", false, "show nothing but why the job failed")
	durationVar(f, &o.Stall, "stall", launcher.DefaultStall, "replace a rank or host silent for `TIME`; 0: never")
	f.Float64Var(&o.EvictSlow, "evict-slow", 0, "replace a rank that works `FACTOR` times as long as others; 0: never")
	durationVar(f, &o.StartTimeout, "start-timeout", launcher.DefaultStartTimeout, "`TIME` until worker.Run is called")
	durationVar(f, &o.Grace, "grace", launcher.DefaultGrace, "`TIME` for ranks to end")
	f.BoolVar(&o.Spot, "spot", false, "leave a host whose cloud gives notice")
	_ = f.MarkHidden("spot") // the flag exists
	f.StringVar(&o.Bind, "bind", launcher.DefaultBind, "listen on this `IP`")
	f.StringVar(&o.Transport, "transport", "", "between ranks of a host: auto, shm or tcp")
	f.StringVar(&o.Algorithm, "algorithm", "", "all-reduce by `NAME`: auto, ring, tree, …")
	f.BoolVar(&o.Encrypt, "encrypt", false, "encrypt what ranks send to other hosts")
	f.BoolVar(&o.Deterministic, "deterministic", false, "measure nothing that changes rounding")
	f.StringVar(&o.Device, "device", "", "compute on `DEVICE`: auto, cpu, cuda or cuda:N")
	f.BoolVar(&o.Profile, "profile", false, "say which operators took the time of a step")
	f.BoolVar(&o.ScaleBatch, "scale-batch", false, "give each rank the program's batch, and scale its learning rate")
	viewFlags(f, &o.Views)
	c.where.flags(f, o)
	f.BoolVar(&o.Detach, "detach", false, "leave the job to agents of its hosts")
	f.BoolVar(&o.Oversubscribe, "oversubscribe", false, "allow more than 64 ranks a core")
	c.logFlags(f)
	f.BoolP("help", "h", false, "show the flags that most jobs need")
	f.Bool("help-all", false, "show all flags")
	root.InitDefaultVersionFlag()
	for _, rare := range []string{"oversubscribe", "encrypt", "help", "help-all", "version", "env", "file", "ssh", "key", "on", "wait", "discovery-script", "nic", "spread", "checkpoint-keep", "checkpoint-keep-for", "deterministic", "start-timeout", "stall", "evict-slow", "min-np", "max-np", "elastic-timeout", "spares", "grace", "bind", "transport", "on-nan", "verify-every", "flight", "profile", "device", "scale-batch", "max-steps", "algorithm", "log-format", "log-level"} { // the screen has 24 lines
		_ = f.MarkHidden(rare) // the flags exist
	}
	root.SetFlagErrorFunc(refusedFlag)
	root.SetGlobalNormalizationFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName { // torchrun's way of writing them
		return pflag.NormalizedName(strings.ReplaceAll(name, "_", "-"))
	})
	root.SetVersionTemplate("{{.Version}}\n")
	for _, dirs := range []string{"checkpoint", "output", "flight"} {
		_ = root.MarkFlagDirname(dirs) // the flags exist
	}
	_ = root.RegisterFlagCompletionFunc("transport", cobra.FixedCompletions(launcher.Transports(), cobra.ShellCompDirectiveNoFileComp))
	_ = root.RegisterFlagCompletionFunc("algorithm", cobra.FixedCompletions(launcher.Algorithms(), cobra.ShellCompDirectiveNoFileComp))
	_ = root.RegisterFlagCompletionFunc("device", cobra.FixedCompletions(control.Devices()[:3], cobra.ShellCompDirectiveNoFileComp))
	_ = root.RegisterFlagCompletionFunc("log-format", cobra.FixedCompletions(logs.Formats(), cobra.ShellCompDirectiveNoFileComp))
	_ = root.RegisterFlagCompletionFunc("log-level", cobra.FixedCompletions(logs.Levels(), cobra.ShellCompDirectiveNoFileComp))
	_ = root.RegisterFlagCompletionFunc("on-nan", cobra.FixedCompletions(control.OnNaNs(), cobra.ShellCompDirectiveNoFileComp))
	root.AddCommand(versionCommand(), c.doctorCommand(), psCommand(), topologyCommand(), c.agentCommand(), hostsCommand(), c.benchCommand(f), rankCommand(),
		logsCommand(), eventsCommand(), explainCommand(), traceCommand(), stopCommand(), resizeCommand(), drainCommand(), c.attachCommand(),
		runsCommand(), compareCommand(),
		checkpointsCommand())
	root.AddCommand(c.sweepCommand(f), c.planCommand(), c.nodeCommand(f))
	root.AddCommand(c.servingCommands(f)...)
	c.torchrunFlags(f) // after the commands, which share the other flags
	root.SetHelpCommand(helpCommand())
	root.InitDefaultCompletionCmd()
	if completion, _, err := root.Find([]string{"completion"}); err == nil {
		completion.Example = "  source <(gorun completion bash)"
		completion.Args = cobra.ArbitraryArgs
		completion.RunE = func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return launcher.Usage(fmt.Sprintf("completion: there is none for %q: type bash, zsh, fish or powershell", args[0]))
			}
			return cmd.Help()
		}
	}
	root.SetHelpTemplate(strings.Replace(helpTemplate, "COMMANDS", usageOfAll(root), 1))
	return root
}

// run is gorun with a program.
func (c *command) run(cmd *cobra.Command, args []string) (err error) {
	o := &c.options
	o.RestartsSet, o.StallSet = cmd.Flags().Changed("restarts"), cmd.Flags().Changed("stall")
	if len(args) > 0 {
		o.Program, o.Args = args[0], args[1:]
	}
	typed := os.Args[1:]
	o.Command, o.ProgramAt = typed, len(typed)-len(args)
	if all, err := cmd.Flags().GetBool("help-all"); all || err != nil {
		return errors.Join(err, showAll(cmd))
	}
	if err := c.mistaken(cmd, args); err != nil {
		return err
	}
	if cmd.HasParent() {
		o.Args = platform.Arguments(o.Args, os.ReadFile)
	}
	c.arrives = true
	defer func() { c.dismissNodes(err) }()
	if err = c.hosts(cmd); err != nil || c.waits {
		return err
	}
	if o.Hosts, err = narrowed(o.Hosts, c.where.only); err != nil {
		return err
	}
	if err := cmp.Or(c.checkNodes(), c.placePerNode(cmd)); err != nil {
		return err
	}
	if o.NP, err = c.np(cmd); err != nil {
		return err
	}
	if err := c.yields(o.NP); err != nil {
		return err
	}
	if err := c.adopt(cmd); err != nil {
		return err
	}
	if err := checkArchive(cmd.Context(), o.Checkpoint, len(o.Hosts) == 0); err != nil {
		return err
	}
	log, err := c.logger()
	if err != nil {
		return err
	}
	found := c.astray(cmd)
	if found.ranks && !o.Quiet {
		found.say(log)
	}
	o.Stdin = os.Stdin
	err = c.launch()
	if found.flag != "" && slices.Contains(statusesOfFlags, c.status) {
		found.say(log)
	}
	return err
}

// np is how many ranks were asked for.
func (c *command) np(cmd *cobra.Command) (int, error) {
	if c.options.NP > 0 {
		return c.options.NP, nil // a platform's nodes or --nproc-per-node have settled it
	}
	if len(c.options.Hosts) > 0 && !cmd.Flags().Changed("np") {
		return 0, nil // all that they take
	}
	if !cmd.Flags().Changed("np") {
		return launcher.Processors(), nil
	}
	return launcher.ParseRanks(c.ranks)
}

// launch runs the job of the options.
func (c *command) launch() error {
	o := &c.options
	o.Environ = os.Environ()
	if err := o.Inherit(os.LookupEnv); err != nil {
		return err
	}
	o.Runtime, o.State = steer.RuntimeFolder(os.LookupEnv), journal.StateFolder(os.LookupEnv)
	o.User, o.AddVersion = person(), addVersion
	o.Stdout, o.Stderr = os.Stdout, os.Stderr
	c.listen(syscall.SIGQUIT) // Go's default would kill the ranks without a checkpoint
	c.status = launcher.Run(*o, c.signals)
	return nil
}

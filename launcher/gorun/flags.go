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
	"github.com/gorun-ml/gorun/internal/platform"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/logs"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/reach"
	"github.com/gorun-ml/gorun/launcher/steer"
)

// A command holds the state of one invocation of gorun.
type command struct {
	options    launcher.Options
	ranks      string // -np as typed
	perNode    string // --nproc-per-node as typed
	nodes      torchrunNodes
	where      hostFlags
	signals    <-chan os.Signal
	listen     func(more ...os.Signal) // starts delivering signals to the signals channel instead of exiting on them
	status     int
	reserved   int          // number of free cluster slots that are reserved for queued jobs
	waits      bool         // this process launches nothing, because another Slurm task or node launches the job
	arrives    bool         // whether to rendezvous with the other nodes of a platform such as Kubernetes: true for a job, false for a sweep
	rendezvous *reach.Lobby // on node 0, the rendezvous listener for the other nodes
	exitPipe   *os.File     // closed on exit, which tells the other tasks of this Slurm step to exit
}

func (c *command) root() *cobra.Command {
	root := &cobra.Command{
		Use:                   "gorun [flags] PROGRAM [ARGS...]",
		Short:                 "Launch fault-tolerant distributed training jobs",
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
	f.StringVarP(&c.ranks, "np", "n", "", fmt.Sprintf("`N` ranks; also -np (default: one per core, %d)", launcher.Processors()))
	f.IntVar(&o.Restarts, "restarts", launcher.DefaultRestarts, "restart failed ranks up to `N` times")
	f.IntVar(&o.MinNP, "min-np", 0, "shrink to as few as `N` ranks if hosts are lost (default: -np)")
	f.IntVar(&o.MaxNP, "max-np", 0, "grow to up to `N` ranks as slots become free (default: -np)")
	durationVar(f, &o.ElasticTimeout, "elastic-timeout", launcher.DefaultElasticTimeout, "`TIME` to wait for hosts when the job is below --min-np")
	f.IntVar(&o.Spares, "spares", 0, "keep `N` spare processes ready to replace failed ranks")
	f.StringVar(&o.Checkpoint.Dir, "checkpoint", "", "save checkpoints to `DIR`, s3://, gs:// or az://")
	f.Var(intervalValue{&o.Checkpoint, &o.EverySet}, "checkpoint-every", "save every `STEPS` or time (10m); 0: at the end")
	f.IntVar(&o.Checkpoint.Keep, "checkpoint-keep", launcher.DefaultKeep, "keep the newest `N` checkpoints")
	durationVar(f, &o.Checkpoint.KeepFor, "checkpoint-keep-for", 0, "keep each checkpoint for at least `TIME`")
	f.StringVar(&o.Guards.OnNaN, "on-nan", control.OnNaNStop, "`ACTION` on a NaN or infinite value: stop, skip or restore")
	f.IntVar(&o.Guards.VerifyEvery, "verify-every", control.DefaultVerifyEvery, "check that the replicas' state matches every `STEPS`; 0: never")
	f.Var(resumeValue{&o.Checkpoint}, "resume", "resume the latest checkpointed run, or =RUN")
	f.Lookup("resume").NoOptDefVal = "true"
	f.IntVar(&o.Guards.StopAfter, "stop-after", 0, "save a checkpoint and stop after `EPOCHS` epochs")
	_ = f.MarkHidden("stop-after") // the flag exists
	f.IntVar(&o.Guards.MaxSteps, "max-steps", 0, "save a checkpoint and exit with status 0 after `N` steps")
	f.StringVar(&o.Output, "output", "", "save each rank's output to `DIR`/rank-N.log")
	f.StringVar(&o.Metrics, "metrics", "", "write per-step metrics to `FILE` as JSON lines")
	f.StringVar(&o.Verdict, "verdict", "", "write the job's outcome to `FILE` as JSON")
	f.StringVar(&o.Flight, "flight", "", "on failure, write each rank's flight record (its last operations) to `DIR`")
	f.BoolVar(&o.Gang, "gang", false, "PROGRAM doesn't use the worker API (worker.Run)")
	f.BoolVarP(&o.Quiet, "quiet", "q", false, "print only the reason for a failure")
	durationVar(f, &o.Stall, "stall", launcher.DefaultStall, "replace a rank or host that is unresponsive for `TIME`; 0: never")
	f.Float64Var(&o.EvictSlow, "evict-slow", 0, "replace a straggler that computes `FACTOR` times as long as other ranks; 0: never")
	durationVar(f, &o.StartTimeout, "start-timeout", launcher.DefaultStartTimeout, "`TIME` allowed for a rank to start and call worker.Run")
	durationVar(f, &o.Grace, "grace", launcher.DefaultGrace, "`TIME` allowed for ranks to exit before they are killed")
	f.BoolVar(&o.Spot, "spot", false, "drain a spot instance when its cloud sends a preemption notice")
	_ = f.MarkHidden("spot") // the flag exists
	f.StringVar(&o.Bind, "bind", launcher.DefaultBind, "listen on this `IP`")
	f.StringVar(&o.Transport, "transport", "", "`TRANSPORT` between ranks on the same host: auto, shm or tcp")
	f.StringVar(&o.Algorithm, "algorithm", "", "all-reduce algorithm `NAME`: auto, ring, tree, …")
	f.BoolVar(&o.Encrypt, "encrypt", false, "encrypt TCP traffic between ranks")
	f.BoolVar(&o.Deterministic, "deterministic", false, "disable auto-tuning that could change floating-point rounding")
	f.StringVar(&o.Device, "device", "", "compute on `DEVICE`: auto, cpu, cuda or cuda:N")
	f.BoolVar(&o.Profile, "profile", false, "report the time that each operator takes in a step")
	f.BoolVar(&o.ScaleBatch, "scale-batch", false, "use the program's batch size per rank, and scale the learning rate")
	viewFlags(f, &o.Views)
	c.where.flags(f, o)
	f.BoolVar(&o.Detach, "detach", false, "run in the background, under the hosts' agents")
	f.BoolVar(&o.Oversubscribe, "oversubscribe", false, "allow more than 64 ranks per core")
	c.logFlags(f)
	f.BoolP("help", "h", false, "show the flags that most jobs need")
	f.Bool("help-all", false, "show all flags")
	root.InitDefaultVersionFlag()
	// Hide all but the most common flags, so that --help fits in 24 lines.
	for _, rare := range []string{
		"oversubscribe", "encrypt", "help", "help-all", "version", "env", "file", "ssh", "key", "on", "wait",
		"discovery-script", "nic", "spread", "checkpoint-keep", "checkpoint-keep-for", "deterministic", "start-timeout",
		"stall", "evict-slow", "min-np", "max-np", "elastic-timeout", "spares", "grace", "bind", "transport", "on-nan",
		"verify-every", "flight", "profile", "device", "scale-batch", "max-steps", "algorithm", "log-format", "log-level",
	} {
		_ = f.MarkHidden(rare) // the flags exist
	}
	root.SetFlagErrorFunc(refusedFlag)
	root.SetGlobalNormalizationFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName { // accept underscores, as torchrun does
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
	c.torchrunFlags(f) // added last, so that subcommands share only the other flags
	root.SetHelpCommand(helpCommand())
	root.InitDefaultCompletionCmd()
	if completion, _, err := root.Find([]string{"completion"}); err == nil {
		completion.Example = "  source <(gorun completion bash)"
		completion.Args = cobra.ArbitraryArgs
		completion.RunE = func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return launcher.Usage(fmt.Sprintf("completion: unsupported shell %q; use bash, zsh, fish or powershell", args[0]))
			}
			return cmd.Help()
		}
	}
	root.SetHelpTemplate(strings.Replace(helpTemplate, "COMMANDS", usageOfAll(root), 1))
	return root
}

// run implements the root command, gorun PROGRAM: it determines the hosts and the number of ranks, and launches the
// job.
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
	if err := c.checkMistypedCommand(cmd, args); err != nil {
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
	if o.Hosts, err = selectHosts(o.Hosts, c.where.only); err != nil {
		return err
	}
	if err := cmp.Or(c.checkNodes(), c.placePerNode(cmd)); err != nil {
		return err
	}
	if o.NP, err = c.np(cmd); err != nil {
		return err
	}
	if err := c.checkReserved(o.NP); err != nil {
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
	found := c.findMisplacedFlag(cmd)
	if found.ranks && !o.Quiet {
		found.warn(log)
	}
	o.Stdin = os.Stdin
	err = c.launch()
	if found.flag != "" && slices.Contains(statusesOfFlags, c.status) {
		found.warn(log)
	}
	return err
}

// np returns the requested number of ranks.
func (c *command) np(cmd *cobra.Command) (int, error) {
	if c.options.NP > 0 {
		return c.options.NP, nil // already determined by the platform's nodes or --nproc-per-node
	}
	if len(c.options.Hosts) > 0 && !cmd.Flags().Changed("np") {
		return 0, nil // use all slots of the hosts
	}
	if !cmd.Flags().Changed("np") {
		return launcher.Processors(), nil
	}
	return launcher.ParseRanks(c.ranks)
}

// launch runs the job that c.options describes.
func (c *command) launch() error {
	o := &c.options
	o.Environ = os.Environ()
	if err := o.Inherit(os.LookupEnv); err != nil {
		return err
	}
	o.Runtime, o.State = steer.RuntimeFolder(os.LookupEnv), journal.StateFolder(os.LookupEnv)
	o.User, o.AddVersion = jobOwner(), addVersion
	o.Stdout, o.Stderr = os.Stdout, os.Stderr
	c.listen(syscall.SIGQUIT) // Go's default would kill the ranks without a checkpoint
	c.status = launcher.Run(*o, c.signals)
	return nil
}

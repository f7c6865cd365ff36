package runcmd

import (
	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/cmdline"
	"github.com/gorun-ml/gorun/launcher/internal/logs"
)

// addJobFlags defines the root command's flags, which configure a job.
func addJobFlags(env *cli.Env, root *cobra.Command) {
	o := &env.Options
	f := root.Flags()
	f.SetInterspersed(false)
	f.SortFlags = false
	f.StringVarP(&env.Ranks, "np", "n", "", "`N` ranks; also -np (default: one per core)")
	f.IntVar(&o.Restarts, "restarts", launcher.DefaultRestarts, "restart failed ranks up to `N` times")
	f.IntVar(&o.MinNP, "min-np", 0, "shrink to as few as `N` ranks if hosts are lost (default: -np)")
	f.IntVar(&o.MaxNP, "max-np", 0, "grow to up to `N` ranks as slots become free (default: -np)")
	cmdline.DurationVar(f, &o.ElasticTimeout, "elastic-timeout", launcher.DefaultElasticTimeout, "`TIME` to wait for hosts when the job is below --min-np")
	f.IntVar(&o.Spares, "spares", 0, "keep `N` spare processes ready to replace failed ranks; a Python gang gets one for each rank")
	f.StringVar(&o.Checkpoint.Dir, "checkpoint", "", "save checkpoints to `DIR`, s3://, gs:// or az://")
	f.Var(intervalValue{&o.Checkpoint, &o.EverySet}, "checkpoint-every", "save every `STEPS` or time (10m); 0: at the end")
	f.IntVar(&o.Checkpoint.Keep, "checkpoint-keep", launcher.DefaultKeep, "keep the newest `N` checkpoints")
	cmdline.DurationVar(f, &o.Checkpoint.KeepFor, "checkpoint-keep-for", 0, "keep each checkpoint for at least `TIME`")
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
	cmdline.DurationVar(f, &o.Stall, "stall", launcher.DefaultStall, "replace a rank that has been stopped for `TIME`; 0: never")
	cmdline.PositiveDurationVar(f, &o.HostTimeout, "host-timeout", control.DefaultHostTimeout, "`TIME` to wait for a host or rank that is silent, but not known to be dead")
	f.Float64Var(&o.EvictSlow, "evict-slow", 0, "replace a straggler that computes `FACTOR` times as long as other ranks; 0: never")
	cmdline.DurationVar(f, &o.StartTimeout, "start-timeout", launcher.DefaultStartTimeout, "`TIME` allowed for a rank to start and call worker.Run")
	cmdline.DurationVar(f, &o.Grace, "grace", launcher.DefaultGrace, "`TIME` allowed for ranks to exit before they are killed")
	f.BoolVar(&o.Spot, "spot", false, "drain a spot instance when its cloud sends a preemption notice")
	_ = f.MarkHidden("spot") // the flag exists
	f.StringVar(&o.Bind, "bind", launcher.DefaultBind, "listen on this `IP`")
	f.StringVar(&o.Transport, "transport", "", "`TRANSPORT` between ranks on the same host: auto, shm or tcp")
	f.StringVar(&o.Algorithm, "algorithm", "", "all-reduce algorithm `NAME`: auto, ring, tree, …")
	f.StringVar(&o.Backend, "backend", "", "torch.distributed `BACKEND`: gorun, or script for the one that the script asks for")
	f.BoolVar(&o.Encrypt, "encrypt", false, "encrypt TCP traffic between ranks")
	f.BoolVar(&o.Deterministic, "deterministic", false, "disable auto-tuning that could change floating-point rounding")
	f.StringVar(&o.Device, "device", "", "compute on `DEVICE`: auto, cpu, cuda or cuda:N")
	f.BoolVar(&o.RequireGPU, "require-gpu", false, "like --device cuda, but fail if the model would fall back to the CPU")
	f.IntVar(&o.Threads, "threads", 0, "compute on `N` threads per rank (default: a host's cores divided by its ranks)")
	f.BoolVar(&o.Profile, "profile", false, "report the time that each operator takes in a step")
	f.BoolVar(&o.ScaleBatch, "scale-batch", false, "use the program's batch size per rank, and scale the learning rate")
	viewFlags(f, &o.Views)
	env.Hosts.AddFlags(f, o)
	f.BoolVar(&o.Detach, "detach", false, "run in the background, under the hosts' agents")
	f.BoolVar(&o.Oversubscribe, "oversubscribe", false, "allow more than 64 ranks per core")
	env.AddLogFlags(f)
	f.BoolP("help", "h", false, "show the flags that most jobs need")
	f.Bool("help-all", false, "show all flags")
	root.InitDefaultVersionFlag()
	// Hide all but the most common flags, so that the flags end within the first 24 lines of --help.
	for _, rare := range []string{
		"oversubscribe", "encrypt", "help", "help-all", "version", "env", "file", "ssh", "key", "on", "wait",
		"discovery-script", "nic", "spread", "checkpoint-keep", "checkpoint-keep-for", "deterministic", "start-timeout",
		"stall", "evict-slow", "min-np", "max-np", "elastic-timeout", "spares", "grace", "bind", "transport", "on-nan",
		"verify-every", "flight", "profile", "device", "threads", "scale-batch", "max-steps", "algorithm", "log-format", "log-level",
		"backend", "host-timeout", "require-gpu",
	} {
		_ = f.MarkHidden(rare) // the flags exist
	}
}

// completeJobFlags registers the shell completions for the values of the job flags.
func completeJobFlags(root *cobra.Command) {
	for _, dirs := range []string{"checkpoint", "output", "flight"} {
		_ = root.MarkFlagDirname(dirs) // the flags exist
	}
	_ = root.RegisterFlagCompletionFunc("transport", cobra.FixedCompletions(launcher.Transports(), cobra.ShellCompDirectiveNoFileComp))
	_ = root.RegisterFlagCompletionFunc("algorithm", cobra.FixedCompletions(launcher.Algorithms(), cobra.ShellCompDirectiveNoFileComp))
	_ = root.RegisterFlagCompletionFunc("backend", cobra.FixedCompletions(launcher.Backends(), cobra.ShellCompDirectiveNoFileComp))
	_ = root.RegisterFlagCompletionFunc("device", cobra.FixedCompletions(control.Devices()[:3], cobra.ShellCompDirectiveNoFileComp))
	_ = root.RegisterFlagCompletionFunc("log-format", cobra.FixedCompletions(logs.Formats(), cobra.ShellCompDirectiveNoFileComp))
	_ = root.RegisterFlagCompletionFunc("log-level", cobra.FixedCompletions(logs.Levels(), cobra.ShellCompDirectiveNoFileComp))
	_ = root.RegisterFlagCompletionFunc("on-nan", cobra.FixedCompletions(control.OnNaNs(), cobra.ShellCompDirectiveNoFileComp))
}

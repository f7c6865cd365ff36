package runcmd

import (
	"errors"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/platform"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/cmdline"
	"github.com/gorun-ml/gorun/launcher/internal/cli/hostsel"
)

// run implements the root command, gorun PROGRAM: it determines the hosts and the number of ranks, and launches the
// job.
func run(env *cli.Env, selector *hostsel.Selector, cmd *cobra.Command, args []string) (err error) {
	o := &env.Options
	o.RestartsSet, o.StallSet = cmd.Flags().Changed("restarts"), cmd.Flags().Changed("stall")
	if len(args) > 0 {
		o.Program, o.Args = args[0], args[1:]
	}
	typed := os.Args[1:]
	o.Command, o.ProgramAt = typed, len(typed)-len(args)
	if all, err := cmd.Flags().GetBool("help-all"); all || err != nil {
		return errors.Join(err, showAll(cmd))
	}
	before := typed[:o.ProgramAt]
	if err := cmdline.CheckProgram(cmd, before, args); err != nil {
		return err
	}
	if cmd.HasParent() {
		o.Args = platform.Arguments(o.Args, os.ReadFile)
	}
	defer func() { selector.DismissNodes(err) }()
	if err := selector.SelectAndSize(cmd); err != nil || selector.Idle() {
		return err
	}
	if err := adoptPlatformDefaults(env, cmd); err != nil {
		return err
	}
	if err := cli.CheckCheckpointDir(cmd.Context(), o.Checkpoint, len(o.Hosts) == 0); err != nil {
		return err
	}
	log, err := env.Logger()
	if err != nil {
		return err
	}
	found := cmdline.FindMisplacedFlag(cmd, before, o.Program, o.Args)
	if found.Ranks && !o.Quiet {
		log.Warn().Msg(found.String())
	}
	o.Stdin = os.Stdin
	err = env.Launch()
	if found.Flag != "" && slices.Contains(unknownFlagStatuses, env.Status) {
		log.Warn().Msg(found.String())
	}
	return err
}

// unknownFlagStatuses are the exit statuses of programs that are given an unknown flag: 2 for Go's flag package and
// Python's argparse, and control.StatusUsage for programs that call worker.Main.
var unknownFlagStatuses = []int{2, control.StatusUsage}

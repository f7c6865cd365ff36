// Package plancmd implements the commands that predict performance without training: plan and topology.
package plancmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/cost/sizing"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/cmdline"
)

// Commands returns gorun plan and gorun topology.
func Commands(env *cli.Env) []*cobra.Command {
	return []*cobra.Command{planCommand(env), topologyCommand()}
}

// planFlags holds the flags of gorun plan.
type planFlags struct {
	hosts, cores, batch int
	memory, network     string
	timeout             time.Duration
	json                bool
}

func planCommand(env *cli.Env) *cobra.Command {
	var p planFlags
	cmd := &cobra.Command{
		Use: "plan PROGRAM [flags] [-- ARGS...]", Short: "Recommend a parallelism layout and predict the step time", DisableFlagsInUseLine: true,
		Long: `Recommend the tensor-parallel degree (Split), number of pipeline stages (Stages)
and sharding that fit PROGRAM's model into the hosts' memory, and predict and
explain the step time. PROGRAM runs once on this machine to describe its model,
and does not train.`,
		Example: "  gorun plan train.go -np 64 --hosts 8 --memory 64GiB -- --width 4096",
		RunE:    func(cmd *cobra.Command, args []string) error { return runPlan(env, cmd, &p, args) },
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.StringVarP(&env.Ranks, "np", "n", "", "plan for `N` ranks; also -np (default: all slots)")
	env.Hosts.AddSSHFlags(f)
	f.IntVar(&p.hosts, "hosts", 1, "plan for `N` hosts like this one, instead of -H")
	f.StringVar(&p.memory, "memory", "", "memory `SIZE` of each host, instead of querying the hosts")
	f.IntVar(&p.cores, "cores", 0, "`N` cores per host (default with --memory: one per rank)")
	f.StringVar(&p.network, "network", "10g", "`NETWORK` between hosts: 1g, 10g or loopback")
	f.IntVar(&p.batch, "batch", 0, "`N` samples per step (default: the program's)")
	cmdline.DurationVar(f, &p.timeout, "start-timeout", launcher.DefaultStartTimeout, "`TIME` allowed for PROGRAM to describe its model")
	f.BoolVar(&p.json, "json", false, "print JSON, with all candidate layouts")
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if flag, unknown := strings.CutPrefix(err.Error(), "unknown flag: "); unknown && cmd.Flags().NArg() > 0 {
			return launcher.Usage(fmt.Sprintf("plan has no flag %s; the program's flags go after --, as in gorun plan train.go -np 8 -- %[1]s", flag))
		}
		return cmdline.FlagError(cmd, err)
	})
	return cmd
}

func runPlan(env *cli.Env, cmd *cobra.Command, p *planFlags, args []string) error {
	switch {
	case len(args) == 0:
		return launcher.Usage("plan: no program given; for example: gorun plan train.go -np 8")
	case launcher.IsPython(args[0]):
		return launcher.Usage("plan " + args[0] + ": only Go programs can be planned")
	case p.batch < 0 || p.batch > 1<<30:
		return launcher.Usage(fmt.Sprintf("--batch %d: want 1 to %d samples", p.batch, 1<<30))
	}
	cluster, err := plannedCluster(env, cmd, p)
	if err != nil {
		return err
	}
	r, first := cluster.Request(), cluster.Hosts[0]
	r.Batch, r.Busy = p.batch, min(first.Ranks, first.Cores, launcher.Processors())
	d, err := describeModel(cmd.Context(), env, args, r, p.timeout)
	if err != nil {
		return err
	}
	plan, err := sizing.Decide(d, cluster)
	if err != nil {
		return cli.Refuse(args[0], err)
	}
	if p.json {
		err = json.NewEncoder(cmd.OutOrStdout()).Encode(plan)
	} else {
		err = plan.Write(cmd.OutOrStdout())
	}
	if err == nil && plan.Recommended == nil {
		return &launcher.Refusal{Status: control.StatusNoHost, Text: plan.Advice()}
	}
	return err
}

// describeModel builds a program and runs it to obtain a description of its model. The program's output goes to
// standard error.
func describeModel(ctx context.Context, env *cli.Env, args []string, r sizing.Request, within time.Duration) (*sizing.Description, error) {
	env.Listen()
	program, remove, err := launcher.Prebuild(launcher.Options{Program: args[0], Environ: os.Environ(), Stderr: os.Stderr}, env.Signals)
	if err != nil {
		return nil, err
	}
	defer remove()
	dir, err := os.MkdirTemp("", "gorun-plan-")
	if err != nil {
		return nil, cli.Refuse("creating a directory for the model description", err)
	}
	defer os.RemoveAll(dir)
	text, err := json.Marshal(r)
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, sizing.RequestFile), text, 0o600)
	}
	if err != nil {
		return nil, cli.Refuse("writing the request for "+args[0], err)
	}
	run := exec.CommandContext(ctx, program, args[1:]...)
	run.Env, run.Stdout, run.Stderr = append(os.Environ(), sizing.Variable+"="+dir), os.Stderr, os.Stderr
	if err := runWithTimeout(env, run, args[0], within); err != nil {
		return nil, err
	}
	var d sizing.Description
	if text, err = os.ReadFile(filepath.Join(dir, sizing.DescriptionFile)); errors.Is(err, fs.ErrNotExist) {
		return nil, launcher.Usage(args[0] + " did not describe a model; it must call worker.Run from this version of gorun")
	} else if err == nil {
		err = json.Unmarshal(text, &d)
	}
	if err != nil {
		return nil, cli.Refuse("reading the model description of "+args[0], err)
	}
	return &d, nil
}

// runWithTimeout starts the program that gorun plan is sizing and waits for it to exit. It kills the program and
// returns an error if a signal arrives or the timeout expires first.
func runWithTimeout(env *cli.Env, run *exec.Cmd, name string, within time.Duration) error {
	if err := run.Start(); err != nil {
		return cli.Refuse(name, err)
	}
	ended := make(chan error, 1)
	go func() { ended <- run.Wait() }()
	var refusal error
	select {
	case err := <-ended:
		if err != nil {
			return &launcher.Refusal{Status: max(run.ProcessState.ExitCode(), 1), Text: fmt.Sprintf("%s did not describe a model: %v", name, err)}
		}
		return nil
	case s := <-env.Signals:
		refusal = &launcher.Refusal{Status: 128 + int(s.(syscall.Signal)), Text: "stopped before " + name + " described its model"}
	case <-time.After(within):
		refusal = launcher.Usage(fmt.Sprintf("%s did not describe a model within %v; it must call worker.Run, or needs a longer --start-timeout", name, within))
	}
	_ = run.Process.Kill() // fails only if the process has just exited
	<-ended
	return refusal
}

package main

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
	"github.com/gorun-ml/gorun/internal/sizing"
	"github.com/gorun-ml/gorun/launcher"
)

// planning is gorun plan, as typed.
type planning struct {
	hosts, cores, batch int
	memory, network     string
	within              time.Duration
	json                bool
}

func (c *command) planCommand() *cobra.Command {
	var p planning
	cmd := &cobra.Command{
		Use: "plan PROGRAM [flags] [-- ARGS...]", Short: "Say how to divide a model, and how long a step will take", DisableFlagsInUseLine: true,
		Long: "Say which Split and Stages fit PROGRAM's model into the hosts' memory, how long a\n" +
			"step will take, and why. PROGRAM runs once on this machine, and trains nothing.",
		Example: "  gorun plan train.go -np 64 --hosts 8 --memory 64GiB -- --width 4096",
		RunE:    func(cmd *cobra.Command, args []string) error { return c.plan(cmd, &p, args) },
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.StringVarP(&c.ranks, "np", "n", "", "`N` ranks, also as -np N (default: all slots)")
	c.where.named(f)
	f.IntVar(&p.hosts, "hosts", 1, "or `N` hosts like this one")
	f.StringVar(&p.memory, "memory", "", "`SIZE` of a host's; then no host is asked")
	f.IntVar(&p.cores, "cores", 0, "`N` of a host (with --memory: one a rank)")
	f.StringVar(&p.network, "network", "10g", "between hosts: 1g or 10g, or loopback")
	f.IntVar(&p.batch, "batch", 0, "`N` samples a step (default: the program's)")
	durationVar(f, &p.within, "start-timeout", launcher.DefaultStartTimeout, "`TIME` until the model is described")
	f.BoolVar(&p.json, "json", false, "for machines, with all divisions")
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if flag, unknown := strings.CutPrefix(err.Error(), "unknown flag: "); unknown && cmd.Flags().NArg() > 0 {
			return launcher.Usage(fmt.Sprintf("plan has no flag %s: the program's own follow --, as in gorun plan train.go -np 8 -- %[1]s", flag))
		}
		return refusedFlag(cmd, err)
	})
	return cmd
}

func (c *command) plan(cmd *cobra.Command, p *planning, args []string) error {
	switch {
	case len(args) == 0:
		return launcher.Usage("plan: no program given: type gorun plan train.go -np 8")
	case launcher.IsPython(args[0]):
		return launcher.Usage("plan " + args[0] + ": only the models of Go programs can be divided and planned")
	case p.batch < 0 || p.batch > 1<<30:
		return launcher.Usage(fmt.Sprintf("--batch %d: want 1 to %d samples", p.batch, 1<<30))
	}
	cluster, err := c.cluster(cmd, p)
	if err != nil {
		return err
	}
	r, first := cluster.Request(), cluster.Hosts[0]
	r.Batch, r.Busy = p.batch, min(first.Ranks, first.Cores, launcher.Processors())
	d, err := c.description(cmd.Context(), args, r, p.within)
	if err != nil {
		return err
	}
	plan, err := sizing.Decide(d, cluster)
	if err != nil {
		return refused(args[0], err)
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

// description builds a program and has it describe its model. What it prints goes to standard error.
func (c *command) description(ctx context.Context, args []string, r sizing.Request, within time.Duration) (*sizing.Description, error) {
	c.listen()
	program, remove, err := launcher.Prebuild(launcher.Options{Program: args[0], Environ: os.Environ(), Stderr: os.Stderr}, c.signals)
	if err != nil {
		return nil, err
	}
	defer remove()
	dir, err := os.MkdirTemp("", "gorun-plan-")
	if err != nil {
		return nil, refused("a folder for the description", err)
	}
	defer os.RemoveAll(dir)
	text, err := json.Marshal(r)
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, sizing.RequestFile), text, 0o600)
	}
	if err != nil {
		return nil, refused("the request to "+args[0], err)
	}
	run := exec.CommandContext(ctx, program, args[1:]...)
	run.Env, run.Stdout, run.Stderr = append(os.Environ(), sizing.Variable+"="+dir), os.Stderr, os.Stderr
	if err := c.await(run, args[0], within); err != nil {
		return nil, err
	}
	var d sizing.Description
	if text, err = os.ReadFile(filepath.Join(dir, sizing.DescriptionFile)); errors.Is(err, fs.ErrNotExist) {
		return nil, launcher.Usage(args[0] + " has described no model: it must call worker.Run, of this version of gorun")
	} else if err == nil {
		err = json.Unmarshal(text, &d)
	}
	if err != nil {
		return nil, refused("the description of "+args[0], err)
	}
	return &d, nil
}

// await runs a program until it ends, a signal comes, or its time is over.
func (c *command) await(run *exec.Cmd, name string, within time.Duration) error {
	if err := run.Start(); err != nil {
		return refused(name, err)
	}
	ended := make(chan error, 1)
	go func() { ended <- run.Wait() }()
	var refusal error
	select {
	case err := <-ended:
		if err != nil {
			return &launcher.Refusal{Status: max(run.ProcessState.ExitCode(), 1), Text: fmt.Sprintf("%s has described no model: %v", name, err)}
		}
		return nil
	case s := <-c.signals:
		refusal = &launcher.Refusal{Status: 128 + int(s.(syscall.Signal)), Text: "stopped before " + name + " had described its model"}
	case <-time.After(within):
		refusal = launcher.Usage(fmt.Sprintf("%s has described no model within %v: it must call worker.Run, or needs a longer --start-timeout", name, within))
	}
	_ = run.Process.Kill() // fails where it has just ended
	<-ended
	return refusal
}

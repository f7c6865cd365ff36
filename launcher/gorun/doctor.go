package main

import (
	"context"
	"os"
	"os/exec"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/machine"
)

func (c *command) doctorCommand() *cobra.Command {
	var asJSON bool
	var dial string
	cmd := &cobra.Command{
		Use: "doctor [--json] [-H HOSTS]", Short: "Check the capabilities of this machine or of remote hosts",
		Args: arguments(0, 0), DisableFlagsInUseLine: true,
		Long: `Report the hardware and software that this machine offers to a job. With -H or
--hostfile, check those hosts instead, and whether they can reach this one.`,
		Example: "  gorun doctor -H h1,h2",
		RunE: func(cmd *cobra.Command, _ []string) error {
			all, err := c.where.read()
			if err != nil {
				return err
			}
			if len(all) > 0 {
				return c.checkHosts(cmd, all, asJSON)
			}
			h := machine.Examine(cmd.Context(), os.Environ())
			if dial != "" {
				h.Way = machine.WayTo(cmd.Context(), dial)
			}
			return h.Write(cmd.OutOrStdout(), asJSON)
		},
	}
	f := cmd.Flags()
	f.BoolVar(&asJSON, "json", false, "print JSON")
	c.where.named(f)
	f.StringVar(&dial, "dial", "", "check that `ADDRESS` is reachable")
	_ = f.MarkHidden("dial") // the flag exists
	return cmd
}

// checkHosts examines hosts over ssh and prints the results. It fails if any host is unusable.
func (c *command) checkHosts(cmd *cobra.Command, all []hosts.Host, asJSON bool) error {
	_, found, err := c.examine(cmd, all)
	if err != nil {
		return err
	}
	if err := found.Write(cmd.OutOrStdout(), asJSON); err != nil || found.OK() {
		return err
	}
	return &launcher.Refusal{Status: control.StatusNoHost, Text: "not all hosts can be used"}
}

// examine runs gorun doctor on each host in all, over ssh. It returns the hosts without duplicates, and their
// reports in the same order.
func (c *command) examine(cmd *cobra.Command, all []hosts.Host) ([]hosts.Host, machine.Survey, error) {
	ssh, err := c.remote(nil)
	if err != nil {
		return nil, nil, err
	}
	own, _ := os.Hostname()
	if all, err = launcher.Identify(all, own, routeOf(ssh)); err != nil {
		return nil, nil, err
	}
	var names, others []string
	for _, h := range all {
		names = append(names, h.Name)
		if h.Name != own {
			others = append(others, h.Name)
		}
	}
	query := func(ctx context.Context, host string, args []string) ([]byte, error) {
		if host == own { // a host may be unable to ssh to itself
			return exec.CommandContext(ctx, ssh.Program, args...).Output()
		}
		ssh := ssh
		ssh.Args = args
		return ssh.Output(ctx, host)
	}
	found, err := machine.ExamineHosts(cmd.Context(), names, launcher.WayOut(others, ssh.Addr), query)
	return all, found, err
}

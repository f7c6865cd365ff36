package hostsel

import (
	"context"
	"os"
	"os/exec"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/machine"
	"github.com/gorun-ml/gorun/launcher/reach"
)

// sshConfig returns the configuration for running this executable with args on other hosts over ssh.
func (s *Selector) sshConfig(args []string) (reach.SSH, error) {
	self, err := cli.Executable()
	if err != nil {
		return reach.SSH{}, launcher.Usage(err.Error())
	}
	words := s.env.Hosts.SSH
	if words == "" {
		words = os.Getenv("GORUN_SSH")
	}
	return reach.SSH{Command: strings.Fields(words), Program: self, Args: args}, nil
}

// useSSH configures the job to start its agents over ssh.
func (s *Selector) useSSH() error {
	ssh, err := s.sshConfig(JobAgentArgs())
	if err != nil {
		return err
	}
	s.env.Options.Reach = launcher.Reach{
		Each: func(ctx context.Context, names []string, _ []int, config []byte) (launcher.Booted, error) {
			ssh := ssh
			if devices := s.granted.Devices[names[0]]; devices != "" {
				ssh.Args = append(JobAgentArgs(), "--job-gpus="+devices)
			}
			var a *reach.Agent
			err := s.outlastOutage(ctx, func() (err error) {
				a, err = ssh.Start(ctx, names[0], config)
				return err
			})
			if err != nil {
				return nil, err
			}
			return a, nil
		},
		Addr:  ssh.Addr,
		Route: routeOf(ssh),
	}
	return s.requireSameVersion()
}

// routeOf returns a function that reports how ssh would reach a host: its real name, its port and any proxy.
func routeOf(ssh reach.SSH) func(host string) launcher.Route {
	return func(host string) (w launcher.Route) {
		w.Host, w.Port, w.Via = ssh.Way(host)
		return w
	}
}

// Examine runs gorun doctor on each host in all, over ssh. It returns the hosts without duplicates, and their
// reports in the same order.
func (s *Selector) Examine(cmd *cobra.Command, all []hosts.Host) ([]hosts.Host, machine.Survey, error) {
	ssh, err := s.sshConfig(nil)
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

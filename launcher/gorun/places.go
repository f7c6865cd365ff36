package main

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/platform"
	"github.com/gorun-ml/gorun/launcher"
)

// places are those of the platform that has started this process. They are not for a job that a rank starts.
func places() (platform.Places, error) {
	if _, rank := os.LookupEnv("GORUN_JOB"); rank {
		return platform.Places{}, nil
	}
	return platform.OwnPlaces()
}

// adopt takes the platform's places for the flags that were not given, and says what it has found.
func (c *command) adopt(cmd *cobra.Command) error {
	p, err := places()
	if err != nil {
		return launcher.Usage(err.Error())
	}
	log, err := c.logger()
	if err != nil {
		return err
	}
	c.options.Failure, c.options.Environ = p.Failure, os.Environ()
	found := c.options.Adopt(p, cmd.Flags().Changed)
	if found == "" || c.options.Quiet {
		return nil
	}
	log.Info().Msg(found)
	for _, line := range p.Warnings {
		log.Warn().Msg(line)
	}
	return nil
}

// failureFile is where the platform shows why a command was refused; "" for nowhere, and for the
// commands that people type beside the one that the container is for.
func failureFile(cmd *cobra.Command) string {
	if cmd == nil || cmd.HasParent() && cmd.Name() != "node" && cmd.Name() != "serve" {
		return ""
	}
	p, _ := places() // which may be the refusal
	return p.Failure
}

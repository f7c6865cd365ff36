package main

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/platform"
	"github.com/gorun-ml/gorun/launcher"
)

// places returns the default paths, such as the checkpoint directory, that a platform such as SageMaker provides to
// this process. It returns none inside a rank, because they do not apply to a nested job.
func places() (platform.Places, error) {
	if _, rank := os.LookupEnv("GORUN_JOB"); rank {
		return platform.Places{}, nil
	}
	return platform.OwnPlaces()
}

// adopt applies the defaults of the platform that started this process (see places) to the flags that were not
// given, and logs them.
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

// failureFile returns the file from which a platform such as SageMaker reads why cmd failed. It returns "" if there
// is no such file, and for auxiliary commands that a user might run inside the container.
func failureFile(cmd *cobra.Command) string {
	if cmd == nil || cmd.HasParent() && cmd.Name() != "node" && cmd.Name() != "serve" {
		return ""
	}
	p, _ := places() // this may be the error that is being reported
	return p.Failure
}

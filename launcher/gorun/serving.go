//go:build !train

package main

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/serving/bundle"
)

// addVersion is launcher.Options.AddVersion.
var addVersion = bundle.CopyVersion

// servingCommands are those for what comes after training, and for images. They take a third of
// the time that gorun takes to compile; build tag train leaves them out.
func (c *command) servingCommands(ofJobs *pflag.FlagSet) []*cobra.Command {
	return []*cobra.Command{
		c.bundleCommand(), exportCommand(), c.serveCommand(), c.predictCommand(), predictRankCommand(), c.generateCommand(), templateCommand(),
		c.trainingImageCommand(), c.kubeCommand(ofJobs), c.learnCommand(ofJobs), learnRankCommand(),
	}
}

//go:build !train

package main

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/serving/bundle"
)

// addVersion is the value of launcher.Options.AddVersion.
var addVersion = bundle.CopyVersion

// servingCommands returns the commands for inference, bundles, classical models and images. They account for a
// third of gorun's compile time, so the train build tag omits them.
func (c *command) servingCommands(jobFlags *pflag.FlagSet) []*cobra.Command {
	return []*cobra.Command{
		c.bundleCommand(), exportCommand(), c.serveCommand(), c.predictCommand(), predictRankCommand(), c.generateCommand(), templateCommand(),
		c.trainingImageCommand(), c.kubeCommand(jobFlags), c.learnCommand(jobFlags), learnRankCommand(),
	}
}

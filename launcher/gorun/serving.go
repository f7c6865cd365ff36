//go:build !train

package main

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/serving/bundle"
)

// addVersion copies a model version from one bundle to another. It is the value of launcher.Options.AddVersion.
var addVersion = bundle.CopyVersion

// servingCommands returns the subcommands for inference, bundles, classical models and container images. They
// account for a third of gorun's compile time, so the train build tag omits them.
func (c *command) servingCommands(jobFlags *pflag.FlagSet) []*cobra.Command {
	return []*cobra.Command{
		c.bundleCommand(), exportCommand(), c.serveCommand(), c.predictCommand(), predictRankCommand(), c.generateCommand(), templateCommand(),
		c.trainingImageCommand(), c.kubeCommand(jobFlags), c.learnCommand(jobFlags), learnRankCommand(),
	}
}

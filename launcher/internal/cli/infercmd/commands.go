// Package infercmd implements the commands that run trained models: serve, predict and generate.
package infercmd

import (
	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher/internal/cli"
)

// Commands returns gorun serve, gorun predict and gorun generate, and the hidden commands that they start.
func Commands(env *cli.Env) []*cobra.Command {
	return []*cobra.Command{ServeCommand(env), predictCommand(env), predictRankCommand(), generateCommand(env), templateCommand()}
}

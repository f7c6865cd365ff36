//go:build !train

package main

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/bundlecmd"
	"github.com/gorun-ml/gorun/launcher/internal/cli/deploycmd"
	"github.com/gorun-ml/gorun/launcher/internal/cli/infercmd"
	"github.com/gorun-ml/gorun/launcher/internal/cli/learncmd"
	"github.com/gorun-ml/gorun/serving/bundle"
)

// addVersion copies a model version from one bundle to another. It is the value of launcher.Options.AddVersion.
var addVersion = bundle.CopyVersion

// servingCommands returns the subcommands for inference, bundles, classical models and container images. They
// account for a third of gorun's compile time, so the train build tag omits them.
func servingCommands(env *cli.Env) []*cobra.Command {
	return slices.Concat(bundlecmd.Commands(env), infercmd.Commands(env), deploycmd.Commands(env), learncmd.Commands(env))
}

//go:build train

package main

import (
	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
)

// addVersion, the function that copies a model version between bundles, is nil because builds with the train tag do
// not link the bundle code.
var addVersion func(dir, from string, version int) (int, error)

// servingCommands returns stubs for the subcommands that the train build tag omits, such as serve. Each stub refers
// the user to the full binary.
func servingCommands(*cli.Env) (all []*cobra.Command) {
	for _, name := range []string{"bundle", "export", "serve", "predict", "generate", "image", "kube", "learn"} {
		all = append(all, &cobra.Command{
			Use: name, Short: "Not included in this build", DisableFlagParsing: true,
			RunE: func(*cobra.Command, []string) error {
				return launcher.Usage("gorun " + name + ": this binary only trains; make build creates bin/gorun, which has all commands")
			},
		})
	}
	return all
}

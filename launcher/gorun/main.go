// Command gorun launches fault-tolerant distributed training jobs. It starts a program on several ranks, on one or
// many hosts, connects the ranks, and restarts those that fail. Its subcommands inspect and control jobs, run
// cluster agents, and export and serve trained models.
//
// Run "gorun --help-all" for a list of commands and flags. They are implemented in the packages under
// launcher/internal/cli.
package main

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/sys/startup"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/benchcmd"
	"github.com/gorun-ml/gorun/launcher/internal/cli/clustercmd"
	"github.com/gorun-ml/gorun/launcher/internal/cli/jobcmd"
	"github.com/gorun-ml/gorun/launcher/internal/cli/plancmd"
	"github.com/gorun-ml/gorun/launcher/internal/cli/runcmd"
	"github.com/gorun-ml/gorun/launcher/internal/cli/sweepcmd"
)

func main() {
	startup.Light(os.Getenv("GOGC"))
	env := cli.NewEnv()
	env.AddVersion = addVersion
	os.Exit(runcmd.Execute(env, newRoot(env), os.Args[1:]))
}

// newRoot returns the root command with all subcommands of this build.
func newRoot(env *cli.Env) *cobra.Command {
	return runcmd.Root(env, jobcmd.Commands, clustercmd.Commands, benchcmd.Commands, plancmd.Commands, sweepcmd.Commands, servingCommands)
}

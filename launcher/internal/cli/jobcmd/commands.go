// Package jobcmd implements the commands that inspect and control running and past jobs, such as ps, logs and stop.
package jobcmd

import (
	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher/internal/cli"
)

// Commands returns the commands for jobs, their run history and their checkpoints.
func Commands(env *cli.Env) []*cobra.Command {
	return []*cobra.Command{
		psCommand(), logsCommand(), eventsCommand(), explainCommand(), traceCommand(), attachCommand(env),
		stopCommand(), resizeCommand(), drainCommand(),
		runsCommand(), compareCommand(), checkpointsCommand(),
	}
}

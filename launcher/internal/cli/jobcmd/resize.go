package jobcmd

import (
	"errors"
	"fmt"
	"os"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/cmdline"
	"github.com/gorun-ml/gorun/launcher/steer"
)

// invalidRanksMessage returns the error message for an invalid number of ranks.
func invalidRanksMessage(typed string) string {
	return fmt.Sprintf("gorun resize: %s: the number of ranks must be an integer of at least 1", typed)
}

func resizeCommand() *cobra.Command {
	var finder jobFinder
	cmd := &cobra.Command{
		Use: "resize [--join HOST[:PORT],...] JOB N", Short: "Change the number of ranks of a running job",
		DisableFlagsInUseLine: true, ValidArgsFunction: jobNames,
		Long: `Resize a job to N ranks, starting with its next step, and wait until they are
training. With worker.Run, the global batch size does not change, so training
follows the same trajectory. With package dist, it grows with N. JOB is a name
from gorun ps, or a prefix of one.`,
		Example: "  gorun resize 7f3a 8",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 2 {
				return launcher.Usage("gorun resize: want one JOB, as shown by gorun ps, and its new number of ranks")
			}
			ranks, err := launcher.ParseRanks(args[1])
			if err != nil {
				return launcher.Usage(invalidRanksMessage(args[1]))
			}
			f, err := finder.one(cmd, args[0])
			if err != nil {
				return err
			}
			return steer.Resize(cmd.Context(), f, ranks, cli.UserAtHost(), os.Stdout, os.Stderr)
		},
	}
	finder.flags(cmd.Flags())
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
			digits := unknown.GetSpecifiedShortnames() // the parser takes a negative N for flags
			if _, err := strconv.Atoi(digits); err == nil {
				return launcher.Usage(invalidRanksMessage("-" + digits))
			}
		}
		return cmdline.FlagError(cmd, err)
	})
	return cmd
}

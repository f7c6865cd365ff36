package runcmd

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/cmdline"
	"github.com/gorun-ml/gorun/launcher/internal/cli/hostsel"
)

// nodeHelpFlags are the flags that the help of gorun node shows. The command accepts all job flags.
var nodeHelpFlags = []string{"np", "min-np", "checkpoint", "checkpoint-every", "metrics", "key"}

// flagsWithoutVariable lists the flags of gorun node that cannot be set by a GORUN_* environment variable, because the
// variable would be ambiguous. GORUN_GRACE holds the platform's grace period rather than --grace. Names such as
// GORUN_VERSION would mean something else in a container image.
var flagsWithoutVariable = []string{"help", "help-all", "version", "grace", "host", "key"}

// nodeCommand returns the gorun node command, which a platform such as Kubernetes starts on each node. It accepts
// all job flags.
func nodeCommand(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "node [flags] PROGRAM [ARGS...]", Short: "Run one node of a job on Kubernetes or a cloud platform", DisableFlagsInUseLine: true,
		Long: `Run one node of a job. Kubernetes, SageMaker, Vertex AI or Azure starts this
command on every node. Node 0 launches PROGRAM. The other nodes run its ranks
and exit with its status. All flags in gorun --help-all are accepted, and can
also be set by environment variables: GORUN_MIN_NP=4 means --min-np 4.`,
		Example:     "  gorun node --checkpoint s3://runs/digits /train --epochs 3",
		Annotations: map[string]string{cmdline.TakesProgram: "true"},
		RunE:        func(cmd *cobra.Command, args []string) error { return runNode(env, cmd, args) },
	}
	f := cmd.Flags()
	f.SetInterspersed(false)
	f.SortFlags = false
	env.JobFlags.VisitAll(func(flag *pflag.Flag) {
		if flag.Name != "help" && flag.Name != "version" {
			shared := *flag
			shared.Hidden = !slices.Contains(nodeHelpFlags, flag.Name)
			f.AddFlag(&shared)
		}
	})
	return cmd
}

// runNode implements gorun node.
func runNode(env *cli.Env, cmd *cobra.Command, args []string) error {
	if _, rank := os.LookupEnv("GORUN_JOB"); !rank { // inside a rank, these variables come from its launcher
		if err := flagsFromVariables(cmd.Flags()); err != nil {
			return err
		}
	}
	return run(env, hostsel.New(env), cmd, args)
}

// flagsFromVariables sets each flag that is not on the command line from its environment variable, since an image's
// entrypoint is fixed. It unsets the variables, because ranks would mistake some of them for settings from the
// launcher.
func flagsFromVariables(f *pflag.FlagSet) (err error) {
	f.VisitAll(func(flag *pflag.Flag) {
		name := "GORUN_" + strings.ToUpper(strings.ReplaceAll(flag.Name, "-", "_"))
		value := os.Getenv(name)
		if value == "" || err != nil || slices.Contains(flagsWithoutVariable, flag.Name) {
			return
		}
		_ = os.Unsetenv(name) // never fails
		if flag.Changed {
			return
		}
		if invalid, bad := f.Set(flag.Name, value).(*pflag.InvalidValueError); bad {
			err = launcher.Usage(fmt.Sprintf("%s=%s: %s", name, value, cmdline.Expected(invalid)))
		}
	})
	return err
}

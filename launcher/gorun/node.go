package main

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/launcher"
)

// flagsOfNodes are those that the help of gorun node shows. It takes all of a job's.
var flagsOfNodes = []string{"np", "min-np", "checkpoint", "checkpoint-every", "metrics", "key"}

// withoutVariable are the flags that no variable stands for: GORUN_GRACE is the platform's grace, and
// the others would mean something else in an image.
var withoutVariable = []string{"help", "help-all", "version", "grace", "host", "key"}

// nodeCommand is gorun as a platform starts it on each node. It shares the flags of jobs.
func (c *command) nodeCommand(ofJobs *pflag.FlagSet) *cobra.Command {
	cmd := &cobra.Command{
		Use: "node [flags] PROGRAM [ARGS...]", Short: "Train on the nodes that a platform has started", DisableFlagsInUseLine: true,
		Long: "Be one of the nodes that Kubernetes, SageMaker, Vertex AI or Azure has started\n" +
			"with this command. Node 0 launches PROGRAM; the others run its ranks, and end\n" +
			"with its status. It takes all flags of gorun --help-all, also from variables:\n" +
			"GORUN_MIN_NP=4 is --min-np 4.",
		Example:     "  gorun node --checkpoint s3://runs/digits /train --epochs 3",
		Annotations: map[string]string{takesProgram: "true"},
		RunE:        c.node,
	}
	f := cmd.Flags()
	f.SetInterspersed(false)
	f.SortFlags = false
	ofJobs.VisitAll(func(flag *pflag.Flag) {
		if flag.Name != "help" && flag.Name != "version" {
			shared := *flag
			shared.Hidden = !slices.Contains(flagsOfNodes, flag.Name)
			f.AddFlag(&shared)
		}
	})
	return cmd
}

// node is gorun node.
func (c *command) node(cmd *cobra.Command, args []string) error {
	if _, rank := os.LookupEnv("GORUN_JOB"); !rank { // whose variables are what its launcher has told it
		if err := flagsFromVariables(cmd.Flags()); err != nil {
			return err
		}
	}
	return c.run(cmd, args)
}

// flagsFromVariables sets each flag that was not typed from its variable, since an image's entrypoint is
// fixed. The variable is unset, because ranks read some of these names as their launcher's word.
func flagsFromVariables(f *pflag.FlagSet) (err error) {
	f.VisitAll(func(flag *pflag.Flag) {
		name := "GORUN_" + strings.ToUpper(strings.ReplaceAll(flag.Name, "-", "_"))
		value := os.Getenv(name)
		if value == "" || err != nil || slices.Contains(withoutVariable, flag.Name) {
			return
		}
		_ = os.Unsetenv(name) // never fails
		if flag.Changed {
			return
		}
		if invalid, bad := f.Set(flag.Name, value).(*pflag.InvalidValueError); bad {
			err = launcher.Usage(fmt.Sprintf("%s=%s: %s", name, value, wanted(invalid)))
		}
	})
	return err
}

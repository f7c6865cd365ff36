package clustercmd

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/cmdline"
	"github.com/gorun-ml/gorun/launcher/internal/cli/hostsel"
	"github.com/gorun-ml/gorun/launcher/machine"
)

func doctorCommand(env *cli.Env) *cobra.Command {
	var asJSON bool
	var dial string
	cmd := &cobra.Command{
		Use: "doctor [--json] [-H HOSTS]", Short: "Check the capabilities of this machine or of remote hosts",
		Args: cmdline.Args(0, 0), DisableFlagsInUseLine: true,
		Long: `Report the hardware and software that this machine offers to a job. With -H or
--hostfile, check those hosts instead, and whether they can reach this one.`,
		Example: "  gorun doctor -H h1,h2",
		RunE: func(cmd *cobra.Command, _ []string) error {
			all, err := env.Hosts.Listed()
			if err != nil {
				return err
			}
			if len(all) > 0 {
				return checkHosts(env, cmd, all, asJSON)
			}
			h := machine.Examine(cmd.Context(), os.Environ())
			if dial != "" {
				h.Way = machine.WayTo(cmd.Context(), dial)
			}
			return h.Write(cmd.OutOrStdout(), asJSON)
		},
	}
	f := cmd.Flags()
	f.BoolVar(&asJSON, "json", false, "print JSON")
	env.Hosts.AddSSHFlags(f)
	f.StringVar(&dial, "dial", "", "check that `ADDRESS` is reachable")
	_ = f.MarkHidden("dial") // the flag exists
	return cmd
}

// checkHosts examines hosts over ssh and prints the results. It fails if any host is unusable.
func checkHosts(env *cli.Env, cmd *cobra.Command, all []hosts.Host, asJSON bool) error {
	_, found, err := hostsel.New(env).Examine(cmd, all)
	if err != nil {
		return err
	}
	if err := found.Write(cmd.OutOrStdout(), asJSON); err != nil || found.OK() {
		return err
	}
	return &launcher.Refusal{Status: control.StatusNoHost, Text: "not all hosts can be used"}
}

package clustercmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher/cluster"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/cmdline"
)

func hostsCommand() *cobra.Command {
	var asJSON bool
	var join []string
	var keyFile string
	cmd := &cobra.Command{
		Use: "hosts [--json] [--join HOST[:PORT],...]", Short: "List the cluster's hosts, slots and queued jobs",
		Args: cmdline.Args(0, 0), DisableFlagsInUseLine: true,
		Long: `List the cluster's hosts, the jobs that hold their slots, and the jobs that are
waiting for slots. The list comes from this host's agent or, with --join, from
the first of the given agents that responds.`,
		Example: "  gorun hosts --join h1",
		RunE: func(cmd *cobra.Command, _ []string) error {
			found, err := cli.FindCluster(cmd.Context(), join, keyFile, "")
			if err != nil {
				return err
			}
			q := found.Queue(cmd.Context())
			for _, err := range q.Missing {
				_, _ = fmt.Fprintf(cmd.ErrOrStderr(), "gorun: %v\n", err) // nowhere to report a write error
			}
			out, turns := cmd.OutOrStdout(), q.Turns()
			if err := cluster.WriteHosts(out, q.Told(), asJSON); err != nil || asJSON || len(turns) == 0 {
				return err
			}
			if _, err := fmt.Fprintln(out); err != nil {
				return err
			}
			return cluster.WriteWaiting(out, turns)
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.BoolVar(&asJSON, "json", false, "print JSON")
	f.StringSliceVar(&join, "join", nil, "query the agent at `HOST[:PORT],...`")
	cli.AddKeyFlag(f, &keyFile)
	return cmd
}

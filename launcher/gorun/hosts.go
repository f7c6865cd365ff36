package main

import (
	"context"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher/cluster"
	"github.com/gorun-ml/gorun/launcher/steer"
)

// findCluster connects to one of the agents in join, or to this host's agent if join is empty, and returns a client
// for its cluster. binary is the path of this executable if the caller will start it on the cluster's hosts, and is
// otherwise empty.
func findCluster(ctx context.Context, join []string, keyFile, binary string) (*cluster.Client, error) {
	if keyFile == "" {
		keyFile = cluster.KeyFile(os.LookupEnv)
	}
	key, err := cluster.ReadKey(keyFile)
	if err != nil {
		return nil, clusterRefusal(err)
	}
	found, err := cluster.Find(ctx, join, key, cluster.Caller{Runtime: steer.RuntimeFolder(os.LookupEnv), Version: version(), Binary: binary})
	return found, clusterRefusal(err)
}

func hostsCommand() *cobra.Command {
	var asJSON bool
	var join []string
	var keyFile string
	cmd := &cobra.Command{
		Use: "hosts [--json] [--join HOST[:PORT],...]", Short: "List the cluster's hosts, slots and queued jobs", Args: arguments(0, 0), DisableFlagsInUseLine: true,
		Long: `List the cluster's hosts, the jobs that hold their slots, and the jobs that are
waiting for slots. The list comes from this host's agent or, with --join, from
the first of the given agents that responds.`,
		Example: "  gorun hosts --join h1",
		RunE: func(cmd *cobra.Command, _ []string) error {
			found, err := findCluster(cmd.Context(), join, keyFile, "")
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
	f.StringVar(&keyFile, "key", "", "read the cluster key from `FILE` (default "+cluster.KeyFile(lookupShort)+")")
	return cmd
}

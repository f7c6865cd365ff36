package cli

import (
	"context"
	"os"

	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/cluster"
	"github.com/gorun-ml/gorun/launcher/steer"
)

// FindCluster connects to one of the agents in join, or to this host's agent if join is empty, and returns a client
// for its cluster. binary is the path of this executable if the caller will start it on the cluster's hosts, and is
// otherwise empty.
func FindCluster(ctx context.Context, join []string, keyFile, binary string) (*cluster.Client, error) {
	if keyFile == "" {
		keyFile = cluster.KeyFile(os.LookupEnv)
	}
	key, err := cluster.ReadKey(keyFile)
	if err != nil {
		return nil, ClusterRefusal(err)
	}
	found, err := cluster.Find(ctx, join, key, cluster.Caller{Runtime: steer.RuntimeFolder(os.LookupEnv), Version: Version(), Binary: binary})
	return found, ClusterRefusal(err)
}

// ClusterRefusal converts an error from package cluster to a [launcher.Refusal], which carries gorun's exit status.
// It returns nil if err is nil.
func ClusterRefusal(err error) error {
	if err == nil {
		return nil
	}
	return &launcher.Refusal{Status: cluster.Status(err), Text: err.Error()}
}

// AddKeyFlag defines --key, the path of the cluster key, for a command that talks to agents.
func AddKeyFlag(f *pflag.FlagSet, file *string) {
	homeOnly := func(name string) (string, bool) { return "~", name == "HOME" } // the help is the same for all users
	f.StringVar(file, "key", "", "read the cluster key from `FILE` (default "+cluster.KeyFile(homeOnly)+")")
}

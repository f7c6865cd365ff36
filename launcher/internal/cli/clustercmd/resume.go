package clustercmd

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/cluster"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/hostsel"
	"github.com/gorun-ml/gorun/launcher/internal/jobstore"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// findRunTimeout is the timeout for listing a job's checkpoints in an object store.
const findRunTimeout = 30 * time.Second

// jobStoreDir returns the directory in which hosts persist the state of detached jobs, for the cluster that has the
// given key.
func jobStoreDir(key cluster.Key) string {
	return jobstore.Folder(journal.StateFolder(os.LookupEnv), key.ID())
}

// newResumer returns the agent component that resumes detached jobs. addr returns the agent's address once it is
// listening.
func newResumer(o cluster.Options, keyFile string, addr func() string) (*launcher.Resumer, error) {
	version, err := cli.FullVersion()
	if err != nil {
		return nil, err
	}
	return &launcher.Resumer{
		Host: o.Name, Bind: o.Bind, Stores: jobStoreDir(o.Key), StoreKey: o.Key.StoreKey(),
		State: journal.StateFolder(os.LookupEnv), Version: version, Log: o.Log, FindRun: findRun,
		Reach: func() launcher.Reach { return hostsel.DetachedReach(keyFile, addr()) },
		Ask: func(ctx context.Context, query []byte) map[string][]byte {
			return hostsel.QueryStored(ctx, keyFile, addr(), query)
		},
	}, nil
}

// findRun returns the ID of the training run under which a job wrote checkpoints in dir, or "" if the job has
// written none. environ is the job's environment, which may hold object store credentials.
func findRun(ctx context.Context, dir, job string, environ []string) (string, error) {
	a, err := checkpoint.Open(dir, func(name string) (string, bool) {
		for _, v := range slices.Backward(environ) {
			if value, ok := strings.CutPrefix(v, name+"="); ok {
				return value, true
			}
		}
		return os.LookupEnv(name)
	})
	if err != nil {
		return "", err
	}
	defer a.Close()
	ctx, cancel := context.WithTimeout(ctx, findRunTimeout)
	defer cancel()
	run, err := a.Find(ctx, job)
	if errors.Is(err, checkpoint.ErrNoRun) {
		return "", nil
	}
	return run, err
}

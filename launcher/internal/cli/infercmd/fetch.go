package infercmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gorun-ml/gorun/internal/formats/tablefile"
	"github.com/gorun-ml/gorun/internal/storage/mirror"
	"github.com/gorun-ml/gorun/internal/storage/store"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/serving/bundle"
)

// storePollInterval is the default interval at which gorun serve polls object stores and registries for changed
// bundles. It is long because object stores charge per request.
const storePollInterval = 10 * time.Second

// fetchAll returns the local directory of each bundle in args, downloading it if necessary. Other arguments are
// returned unchanged.
func fetchAll(ctx context.Context, args []string) (dirs []string, err error) {
	dirs = make([]string, len(args))
	for i, arg := range args {
		if dirs[i], err = bundle.Fetch(ctx, arg); err != nil {
			return nil, err
		}
	}
	return dirs, nil
}

// pollStore keeps the local copy of a bundle in an object store up to date until ctx is done. It reports a repeated
// error only once.
func (o *serveFlags) pollStore(ctx context.Context, address string) {
	ctx = store.KeepCredentials(ctx)
	for said := ""; ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(o.refresh):
		}
		switch err := bundle.Refresh(ctx, address); {
		case err == nil:
			said = ""
		case err.Error() != said && ctx.Err() == nil:
			said = err.Error()
			o.logInfo("cannot refresh the bundle: " + said)
		}
	}
}

// fetchPredictInputs returns local paths for the bundle and the input of a prediction, downloading them if necessary.
func fetchPredictInputs(ctx context.Context, env *cli.Env, model, input string) (dir, file string, err error) {
	if len(env.Options.Hosts) > 0 && (store.IsAddress(model) || store.IsAddress(input)) {
		return "", "", errors.New("on several hosts, the bundle and the input must be in a shared directory; copy them there from the object store")
	}
	if dir, err = bundle.Fetch(ctx, model); err != nil {
		return "", "", err
	}
	address, _ := tablefile.CutSheet(input)
	if file, err = mirror.Here().Local(ctx, address); err != nil {
		return "", "", fmt.Errorf("%s: %w", input, err)
	}
	return dir, file + input[len(address):], nil
}

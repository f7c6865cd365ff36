//go:build !train

package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gorun-ml/gorun/internal/mirror"
	"github.com/gorun-ml/gorun/internal/store"
	"github.com/gorun-ml/gorun/internal/tablefile"
	"github.com/gorun-ml/gorun/serving/bundle"
)

// storesEvery is how often a server asks stores for its bundles, which charge for each request.
const storesEvery = 10 * time.Second

// fetchAll are the folders of the bundles that arguments name; other arguments stay as they are.
func fetchAll(ctx context.Context, args []string) (dirs []string, err error) {
	dirs = make([]string, len(args))
	for i, arg := range args {
		if dirs[i], err = bundle.Fetch(ctx, arg); err != nil {
			return nil, err
		}
	}
	return dirs, nil
}

// follow keeps the copy of a stored bundle up to date, until ctx ends. It reports each error once.
func (o *serving) follow(ctx context.Context, address string) {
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
			o.say("not fetched again: " + said)
		}
	}
}

// fetchFor gives a prediction the paths of its bundle and its input.
func (c *command) fetchFor(ctx context.Context, model, input string) (dir, file string, err error) {
	if len(c.options.Hosts) > 0 && (store.IsAddress(model) || store.IsAddress(input)) {
		return "", "", errors.New("ranks of several hosts read bundle and input in a folder that they share: copy them from the store to one")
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

package infercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/modelarg"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/loader"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/server"
)

// loadBundles loads the model bundles that gorun serve was given, from registry tags and from the directories in
// bundles. args holds all model arguments other than tags, and texts the language models among them, which are
// already loaded. A model that fails to load is only logged, unless no model is left to serve.
func (o *serveFlags) loadBundles(ctx context.Context, s *server.Server, l *loader.Loader, texts *textModels, args, bundles []string) error {
	failed, err := o.loadTags(ctx, s, l, len(args))
	if err != nil {
		return err
	}
	for _, dir := range bundles {
		if whole, version, named := modelarg.SplitVersion(dir); named && bundle.Verify(whole) == nil {
			return launcher.Usage(fmt.Sprintf(
				"serve: %s: all versions are served, and a request may name one; to set the default, use gorun serve --split %s=%d:1 %s",
				dir, bundle.Name(whole), version, whole))
		}
		err := l.Add(dir)
		if errors.Is(err, loader.ErrSameName) {
			return cli.Refuse("serve", err)
		}
		if err != nil {
			failed = append(failed, cmp.Or(texts.failed[dir], err))
		}
	}
	for _, arg := range args {
		if err := texts.failed[arg]; err != nil && !slices.Contains(bundles, arg) {
			if len(l.Models.List())+len(texts.served) == 0 {
				return cli.Refuse("serve", err)
			}
			o.logInfo("not served: " + err.Error())
		}
	}
	for i, err := range failed { // one broken model must not keep the others from being served
		if i == len(failed)-1 && len(l.Models.List())+len(texts.served) == 0 {
			return cli.Refuse("serve", err)
		}
		o.logInfo("not served until it is fixed: " + err.Error())
	}
	return nil
}

// routeRequests checks that --default names a served model, and applies --split and --split-file, which divide a
// model's traffic among its versions.
func (o *serveFlags) routeRequests(l *loader.Loader, texts *textModels, bundles []string) error {
	if o.model != "" && !texts.has(o.model) && !o.rollouts.has(o.model) &&
		!slices.ContainsFunc(bundles, func(dir string) bool { return bundle.Name(dir) == o.model }) {
		return cli.Refuse("serve: --default", fmt.Errorf("model %s: %w", o.model, repository.ErrUnknown))
	}
	for _, split := range o.split {
		if err := l.Share(split); err != nil {
			return cli.Refuse("serve: --split", err)
		}
	}
	if o.splitFile != "" {
		if err := l.Split(o.splitFile); err != nil {
			return cli.Refuse("serve: --split-file", err)
		}
	}
	return nil
}

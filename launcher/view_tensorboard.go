package launcher

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"github.com/gorun-ml/gorun/internal/storage/store"
	"github.com/gorun-ml/gorun/launcher/view"
	"github.com/gorun-ml/gorun/launcher/view/tensorboard"
)

// tensorboardView describes the view that writes TensorBoard event files (--tensorboard) to a directory or, if
// remote is set, to an object store. Only the remote kind needs credentials and buffers steps.
func tensorboardView(remote bool) viewKind {
	kind := viewKind{
		name: "--tensorboard",
		count: func(l *launch) int {
			return one(l.Views.TensorBoard != "" && store.IsAddress(l.Views.TensorBoard) == remote)
		},
		check: func(l *launch) error {
			dir := l.Views.TensorBoard
			if err := tensorboard.Check(dir, l.viewVariable); err != nil || remote {
				return err
			}
			if info, err := os.Stat(dir); err == nil && !info.IsDir() {
				return refuse("--tensorboard %s: is a file, want a directory", dir)
			}
			if l.Detach && !filepath.IsAbs(dir) {
				return refuse("--tensorboard of a detached job is written on one of its hosts: " +
					"give an absolute path on a shared file system, or s3://BUCKET/PREFIX")
			}
			return nil
		},
		open: func(_ context.Context, at viewContext, run view.Run) (view.View, error) {
			return tensorboard.Open(at.Views.TensorBoard, at.viewVariable, run)
		},
	}
	if remote {
		kind.variables, kind.holds = store.Variables(), tensorboard.Holds+2*time.Second
	}
	return kind
}

// checkHistograms validates --histograms, which needs --tensorboard and the worker API.
func (o *Options) checkHistograms() error {
	switch n := o.Views.Histograms; {
	case n < 0:
		return refuse("--histograms %d: want a number of steps, such as 100", n)
	case n > 0 && o.Views.TensorBoard == "":
		return refuse("--histograms %d: needs a TensorBoard directory: add --tensorboard DIR", n)
	case n > 0 && o.Gang:
		return refuse("--histograms and --gang: choose one: gorun can't read the parameters of a program that does not call worker.Run")
	}
	return nil
}

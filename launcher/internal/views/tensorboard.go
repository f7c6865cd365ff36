package views

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"github.com/gorun-ml/gorun/internal/storage/store"
	"github.com/gorun-ml/gorun/launcher/view"
	"github.com/gorun-ml/gorun/launcher/view/tensorboard"
	"github.com/gorun-ml/gorun/launcher/words"
)

// tensorboardView describes the view that writes TensorBoard event files (--tensorboard) to a directory or, if
// remote is set, to an object store. Only the remote kind needs credentials and buffers steps.
func tensorboardView(remote bool) viewKind {
	kind := viewKind{
		name: "--tensorboard",
		count: func(c *Config) int {
			return one(c.TensorBoard != "" && store.IsAddress(c.TensorBoard) == remote)
		},
		check: func(c *Config) error {
			dir := c.TensorBoard
			if err := tensorboard.Check(dir, c.lookup); err != nil || remote {
				return err
			}
			if info, err := os.Stat(dir); err == nil && !info.IsDir() {
				return words.Refuse("--tensorboard %s: is a file, want a directory", dir)
			}
			if c.Detach && !filepath.IsAbs(dir) {
				return words.Refuse("--tensorboard of a detached job is written on one of its hosts: " +
					"give an absolute path on a shared file system, or s3://BUCKET/PREFIX")
			}
			return nil
		},
		open: func(_ context.Context, in instance, run view.Run) (view.View, error) {
			return tensorboard.Open(in.TensorBoard, in.lookup, run)
		},
	}
	if remote {
		kind.variables, kind.holds = store.Variables(), tensorboard.Holds+2*time.Second
	}
	return kind
}

package cli

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/storage/location"
	"github.com/gorun-ml/gorun/internal/storage/store"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// SingleCheckpoint reports whether address names a single checkpoint rather than a directory of checkpoints. If so,
// archive is the directory that contains the checkpoint. "." and symbolic links are resolved first. Otherwise such
// a path could pass for a directory of checkpoints, and ranks would write into the checkpoint.
func SingleCheckpoint(address string) (archive string, ok bool) {
	if archive, _, ok = checkpoint.Split(address); ok || store.IsAddress(address) {
		return archive, ok
	}
	real, err := filepath.EvalSymlinks(location.Path(address))
	if err == nil {
		real, err = filepath.Abs(real)
	}
	if err != nil {
		return "", false
	}
	archive, _, ok = checkpoint.Split(real)
	return archive, ok
}

// CheckCheckpointDir returns a usage error if --checkpoint names a single checkpoint instead of a directory, or if
// --resume names a training run that has no checkpoints there. The second check is made only if local is true,
// meaning that all ranks see this host's file system. CheckCheckpointDir is called before the program is built.
func CheckCheckpointDir(ctx context.Context, c control.Checkpointing, local bool) error {
	if c.Dir == "" {
		return nil
	}
	if archive, one := SingleCheckpoint(c.Dir); one {
		resume := "--resume"
		if c.Run != "" {
			resume += "=" + c.Run
		}
		return launcher.Usage(fmt.Sprintf("--checkpoint %s: this is a single checkpoint, not a checkpoint directory; to resume from the newest, use %s",
			c.Dir, launcher.Quote([]string{"--checkpoint", archive, resume})))
	}
	if c.Run == "" || !local || store.IsAddress(c.Dir) {
		return nil
	}
	a, err := checkpoint.Open(c.Dir, func(string) (string, bool) { return "", false })
	if err != nil {
		return launcher.Usage("--checkpoint " + err.Error())
	}
	defer a.Close()
	if _, err = a.Find(ctx, c.Run); errors.Is(err, checkpoint.ErrNoRun) {
		return launcher.Usage("--resume: " + err.Error())
	}
	return nil // the ranks report any other problem
}

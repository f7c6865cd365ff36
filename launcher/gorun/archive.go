package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/location"
	"github.com/gorun-ml/gorun/internal/store"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// oneCheckpoint says whether an address is that of a checkpoint, and which archive has it. It sees
// through "." and links, because ranks would write into the checkpoint all the same.
func oneCheckpoint(address string) (archive string, ok bool) {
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

// checkArchive refuses a place for checkpoints that a job can't use as it was asked to, before the
// program is built. local says that all ranks see the folders of this host.
func checkArchive(ctx context.Context, c control.Checkpointing, local bool) error {
	if c.Dir == "" {
		return nil
	}
	if archive, one := oneCheckpoint(c.Dir); one {
		resume := "--resume"
		if c.Run != "" {
			resume += "=" + c.Run
		}
		return launcher.Usage(fmt.Sprintf("--checkpoint %s: is one checkpoint, want the folder that has it: to resume from the newest there, type %s",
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
	return nil // ranks say what else is wrong there
}

package sweep

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/storage/store"
)

// removeWithin is the timeout for removing checkpoints from an object store.
const removeWithin = 30 * time.Second

// saves reports whether trials save checkpoints.
func (r *runner) saves() bool { return r.ASHA != "" || r.Checkpoint != "" }

// checkpoints returns the location of a trial's checkpoints.
func (r *runner) checkpoints(t *trial) string {
	root := strings.TrimSuffix(r.Checkpoint, "/")
	if r.Checkpoint == "" {
		root = filepath.Join(r.Dir, checkpointsName)
	}
	return root + "/" + r.state.Run + "/" + trialName(t)
}

// tidy removes the checkpoints of the trials that are not in kept.
func (r *runner) tidy(ctx context.Context, kept map[*trial]bool) {
	for t := range r.saved {
		if kept[t] {
			continue
		}
		delete(r.saved, t)
		if err := r.remove(ctx, r.checkpoints(t)); err != nil {
			r.screen.Say("cannot remove the checkpoints of trial %d: %v", t.number, err)
		}
	}
}

func (r *runner) remove(ctx context.Context, address string) error {
	if !store.IsAddress(address) {
		return os.RemoveAll(address)
	}
	ctx, cancel := context.WithTimeout(ctx, removeWithin)
	defer cancel()
	bucket, err := store.Open(address, r.lookup)
	if err != nil {
		return err
	}
	defer bucket.Close()
	objects, err := bucket.List(ctx)
	for _, o := range objects {
		err = errors.Join(err, bucket.Delete(ctx, o.Name))
	}
	return err
}

// lookup looks up a variable in the sweep's environment.
func (r *runner) lookup(name string) (string, bool) {
	for _, variable := range r.Environ {
		if value, ok := strings.CutPrefix(variable, name+"="); ok {
			return value, true
		}
	}
	return "", false
}

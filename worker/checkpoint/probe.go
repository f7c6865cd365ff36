package checkpoint

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"github.com/gorun-ml/gorun/internal/storage/location"
	files "github.com/gorun-ml/gorun/internal/sys/disk"
)

// Check tests whether an object store will accept a job's checkpoints, by writing and removing an empty object.
// Call it before training. A slow or unreachable store is not an error, because it may recover before the first
// checkpoint.
func (a *Archive) Check(ctx context.Context) error { return a.checkAs(ctx, ".probe") }

func (a *Archive) checkAs(ctx context.Context, name string) error {
	if b, ok := a.store.(bucket); ok {
		return a.probeFailed(b.Probe(ctx, name))
	}
	return nil
}

func (a *Archive) probeFailed(err error) error {
	if err == nil {
		return nil
	}
	return &IOError{What: "checkpoints in " + a.address, Err: err}
}

// Probe tests whether one rank of a run can write to the archive. If the archive is a directory, Probe leaves a
// small file there for [Archive.FindProbes] to look for. The returned function, which is never nil, removes that
// file.
func (a *Archive) Probe(ctx context.Context, run string, rank int) (remove func(), err error) {
	f, ok := a.store.(*folder)
	switch {
	case !ok && rank == 0:
		return func() {}, a.Check(ctx)
	case !ok: // stores limit the rate of writes to one name
		return func() {}, a.checkAs(ctx, fmt.Sprintf(".probe-%d", rank))
	}
	path := f.path(probeName(run, rank))
	err = f.ensureDir(f.dir)
	unlock := lockShared(f.dir) // or another job's Sweep could remove the file
	if err == nil {
		err = writeFile(ctx, f.disk, path, func(w io.Writer) error {
			_, err := w.Write([]byte{0})
			return err
		})
	}
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		err = failed.Err
	}
	if err != nil && !isFull(err) {
		err = fmt.Errorf("%w: give --checkpoint a directory that every rank can write to", err)
	}
	return func() {
		_ = os.Remove(path) // on failure Sweep removes it
		unlock()
	}, a.probeFailed(err)
}

// FindProbes verifies that all ranks share the checkpoint directory. It returns an error unless this process can
// see the file that Probe wrote on each of a run's ranks. Call it on the rank that publishes checkpoints. For an
// object store it does nothing.
func (a *Archive) FindProbes(ctx context.Context, run string, ranks int) error {
	if remote(a.address) {
		return nil
	}
	for rank := range ranks {
		_, _, err := a.store.stat(ctx, probeName(run, rank))
		if errors.Is(err, fs.ErrNotExist) {
			err = fmt.Errorf("rank 0 can't see what rank %d writes there: give --checkpoint a directory that all hosts share, or an object store", rank)
		}
		if err != nil {
			return a.probeFailed(err)
		}
	}
	return nil
}

// probeName returns the name of the file that Probe writes for a rank. It has the form of a temporary name, so that
// Sweep removes the probe of a rank that was killed.
func probeName(run string, rank int) string {
	return fmt.Sprintf("%s%s-probe.%s.%d", tempPrefix, strings.Repeat("0", len(rand.Text())), run, rank)
}

// CheckModelPath returns an error unless WriteModel can be expected to succeed at path.
func CheckModelPath(path string) error {
	if err := location.CheckFile(path); err != nil {
		return fmt.Errorf("model %w", err)
	}
	if err := files.Replaceable(path); err != nil {
		return fmt.Errorf("model %s: %w: choose a path that rank 0 can write to", path, err)
	}
	return nil
}

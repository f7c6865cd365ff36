// Package marker lets jobs that share a checkpoint location tell each other what the checkpoints don't show: that
// a run has finished, or that ranks are still saving. A marker is an empty hidden file or object.
package marker

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/storage/location"
	"github.com/gorun-ml/gorun/internal/storage/store"
)

// A Set is the markers in a directory or under an object store's prefix.
type Set struct {
	dir    string
	bucket *store.Bucket // nil for a directory
}

// Open returns the markers at a checkpoint location. lookup reads the variables that configure an object store.
func Open(address string, lookup func(string) (string, bool)) (Set, error) {
	if !store.IsAddress(address) {
		return Set{dir: location.Path(address)}, nil
	}
	b, err := store.Open(address, lookup)
	return Set{bucket: b}, err
}

// Close closes the connections to an object store.
func (s Set) Close() {
	if s.bucket != nil {
		s.bucket.Close()
	}
}

func finishedName(run string, step int) string { return fmt.Sprintf(".finished-%s-%d", run, step) }

// MarkFinished records that a job has succeeded, and that its last checkpoint is the given step of a run.
func (s Set) MarkFinished(ctx context.Context, run string, step int) error {
	return s.touch(ctx, finishedName(run, step))
}

// Finished reports whether MarkFinished was called for a checkpoint.
func (s Set) Finished(ctx context.Context, run string, step int) (bool, error) {
	name := finishedName(run, step)
	all, err := s.list(ctx, name)
	_, found := all[name]
	return found, err
}

// touch creates a marker, or updates its modification time.
func (s Set) touch(ctx context.Context, name string) error {
	if s.bucket != nil {
		return s.bucket.Put(ctx, name, store.Body{SHA256: sha256.Sum256(nil)})
	}
	return os.WriteFile(filepath.Join(s.dir, name), nil, 0o644)
}

func (s Set) remove(ctx context.Context, name string) error {
	if s.bucket != nil {
		return s.bucket.Delete(ctx, name)
	}
	return os.Remove(filepath.Join(s.dir, name))
}

// list returns the modification times of the markers whose names begin with prefix.
func (s Set) list(ctx context.Context, prefix string) (map[string]time.Time, error) {
	all := map[string]time.Time{}
	if s.bucket != nil {
		objects, err := s.bucket.Glob(ctx, prefix+"*")
		for _, o := range objects {
			all[o.Name] = o.Modified
		}
		return all, err
	}
	entries, err := os.ReadDir(s.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), prefix) {
			continue
		}
		path := filepath.Join(s.dir, e.Name())
		if f, err := os.Open(path); err == nil { // makes NFS refresh the cached attributes
			_ = f.Close() // read-only
		}
		if info, err := os.Stat(path); err == nil { // otherwise it was just removed
			all[e.Name()] = info.ModTime()
		}
	}
	return all, err
}

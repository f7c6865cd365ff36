package checkpoint

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorun-ml/gorun/internal/storage/location"
	"github.com/gorun-ml/gorun/internal/storage/store"
)

// storage stores objects in a directory or a bucket, under names such as step-000000120/manifest.json. Errors for a
// missing object wrap fs.ErrNotExist.
type storage interface {
	// put writes an object atomically and durably, replacing any object of the same name.
	put(ctx context.Context, name string, b blob) error
	// publish is a conditional put. Its third argument (was) is the object's expected version, as returned by stat.
	// If the store supports versions, publish fails if the version has changed. It also calls the precondition
	// check (may) as late as possible, and aborts if that returns an error.
	publish(ctx context.Context, name, was string, b blob, may func(context.Context) error) error
	// duplicate stores the object from, whose contents are b, under the name to as well. It fails if to exists.
	duplicate(ctx context.Context, from, to string, b blob) error
	get(ctx context.Context, name string) (io.ReadCloser, int64, error)
	stat(ctx context.Context, name string) (bytes int64, version string, err error)
	list(ctx context.Context) ([]object, error)
	// remove removes an object. A missing object is not an error.
	remove(ctx context.Context, name string) error
	// sweep removes the partial files of dead writers, if it can determine that they are dead.
	sweep(ctx context.Context, leftover func(object) bool)
	// claim marks a checkpoint as in use by this job, and replaces this archive's previous claim. close releases
	// it.
	claim(ctx context.Context, c claim)
	// locked reports whether another archive holds a lock on a manifest.
	locked(name string) bool
	close()
}

// object describes a stored file or object, as returned by storage.list.
type object struct {
	name     string
	bytes    int64
	modified time.Time
}

// blob is the contents of an object to be stored, as a list of byte slices with their total size and SHA-256. The
// slices must not change while it is written.
type blob struct {
	pieces [][]byte
	bytes  int64
	sum    [sha256.Size]byte
}

// newBlob returns a blob for the concatenation of pieces, and computes its checksum. It stops if ctx is canceled.
func newBlob(ctx context.Context, pieces ...[]byte) (blob, error) {
	b := blob{pieces: pieces}
	hash := sha256.New()
	for _, p := range pieces {
		b.bytes += int64(len(p))
		for len(p) > 0 {
			if ctx.Err() != nil {
				return blob{}, context.Cause(ctx)
			}
			n := min(len(p), 1<<20)
			hash.Write(p[:n])
			p = p[n:]
		}
	}
	hash.Sum(b.sum[:0])
	return b, nil
}

// remote reports whether address is an object store URL.
func remote(address string) bool { return store.IsAddress(address) }

// bucket implements storage on an object store.
type bucket struct {
	*store.Bucket
	claimed *bucketClaim
}

func (b bucket) body(x blob) store.Body {
	return store.Body{Pieces: x.pieces, Bytes: x.bytes, SHA256: x.sum}
}

func (b bucket) put(ctx context.Context, name string, x blob) error {
	return b.Put(ctx, name, b.body(x))
}

func (b bucket) publish(ctx context.Context, name, was string, x blob, may func(context.Context) error) error {
	if err := may(ctx); err != nil {
		return err
	}
	return b.Replace(ctx, name, was, b.body(x))
}

func (b bucket) get(ctx context.Context, name string) (io.ReadCloser, int64, error) {
	return b.Get(ctx, name)
}

func (b bucket) stat(ctx context.Context, name string) (int64, string, error) {
	return b.Stat(ctx, name)
}

func (b bucket) list(ctx context.Context) ([]object, error) {
	found, err := b.List(ctx)
	all := make([]object, len(found))
	for i, o := range found {
		all[i] = object{o.Name, o.Bytes, o.Modified}
	}
	return all, err
}

func (b bucket) remove(ctx context.Context, name string) error { return b.Delete(ctx, name) }

// sweep does nothing, because a bucket has no locks with which to detect live writers.
func (b bucket) sweep(context.Context, func(object) bool) {}

func (b bucket) close() {
	b.releaseClaim()
	b.Close()
}

// An Archive is the set of checkpoints in one directory or object store prefix.
type Archive struct {
	store   storage
	address string       // as shown in errors and paths
	written atomic.Int64 // total bytes of checkpoint files written

	mu      sync.Mutex
	ofJob   bool      // a Saver writes through the archive, so it claims the checkpoints that it publishes
	resumed time.Time // the latest order timestamp when the job resumed; zero if it has not resumed
	lineage string    // run of the checkpoint that was last published through the archive
}

// Open returns the archive at address, which is a directory path, a file:// URL, or a bucket and prefix after
// s3://, gs:// or az://. lookup reads the environment variables that configure an object store. Nothing is created
// until the first write.
func Open(address string, lookup func(name string) (string, bool)) (*Archive, error) {
	if remote(address) {
		b, err := store.Open(address, lookup)
		if err != nil {
			return nil, err
		}
		return &Archive{store: bucket{b, new(bucketClaim)}, address: b.Address}, nil
	}
	if address == "" {
		return nil, errors.New("checkpoints: want a directory, or a URL such as s3://BUCKET/PREFIX")
	}
	if err := location.CheckStore(address); err != nil {
		return nil, fmt.Errorf("checkpoints: %w", err)
	}
	return openFolder(location.Path(address), diskFor(lookup)), nil
}

// Close releases the archive's locks, claims and connections.
func (a *Archive) Close() { a.store.close() }

// path returns the user-visible path of a checkpoint.
func (a *Archive) path(step int) string {
	if remote(a.address) {
		return a.address + "/" + stepName(step)
	}
	return path.Join(a.address, stepName(step))
}

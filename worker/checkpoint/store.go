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

	"github.com/gorun-ml/gorun/internal/location"
	"github.com/gorun-ml/gorun/internal/store"
)

// storage keeps objects under names such as step-000000120/manifest.json: in a folder, or in a
// bucket. Errors for an object that is not there wrap fs.ErrNotExist.
type storage interface {
	// put makes an object durable, whole or not at all, in the place of one of its name.
	put(ctx context.Context, name string, b blob) error
	// publish is put for an object whose version is still was, as stat gave it, where the
	// store can tell: else it fails. It asks may as late as it can.
	publish(ctx context.Context, name, was string, b blob, may func(context.Context) error) error
	get(ctx context.Context, name string) (io.ReadCloser, int64, error)
	stat(ctx context.Context, name string) (bytes int64, version string, err error)
	list(ctx context.Context) ([]object, error)
	// remove removes an object, if it is there.
	remove(ctx context.Context, name string) error
	// sweep removes what writers that are gone have begun, as far as it can be told that
	// they are.
	sweep(ctx context.Context, leftover func(object) bool)
	// claim takes the place of this archive's earlier claim. close ends it.
	claim(ctx context.Context, c claim)
	// locked reports whether another archive holds a lock on a manifest.
	locked(name string) bool
	close()
}

// object is one entry of a list.
type object struct {
	name     string
	bytes    int64
	modified time.Time
}

// blob is what is put, in pieces that stay as they are meanwhile.
type blob struct {
	pieces [][]byte
	bytes  int64
	sum    [sha256.Size]byte
}

// newBlob hashes pieces; it ends with its context.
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

// remote says whether an address is that of a bucket, and not a folder's.
func remote(address string) bool { return store.IsAddress(address) }

// bucket is a store in an object store.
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

// sweep does nothing: a bucket has no locks that would tell of living writers.
func (b bucket) sweep(context.Context, func(object) bool) {}

func (b bucket) close() {
	b.releaseClaim()
	b.Close()
}

// Archive is the checkpoints of one folder or bucket.
type Archive struct {
	store   storage
	address string       // as errors and paths name it
	written atomic.Int64 // bytes

	mu      sync.Mutex
	ofJob   bool      // a Saver writes through it, so it claims what it publishes
	resumed time.Time // the last order in the archive when its job resumed; zero if it hasn't
	lineage string    // of the checkpoint that was last published through it
}

// Open gives the archive at an address: a folder's path, file:///path, or bucket/prefix after
// s3://, gs:// or az://. lookup tells the variables of the environment that say where an object
// store is. Nothing is created before the first write.
func Open(address string, lookup func(name string) (string, bool)) (*Archive, error) {
	if remote(address) {
		b, err := store.Open(address, lookup)
		if err != nil {
			return nil, err
		}
		return &Archive{store: bucket{b, new(bucketClaim)}, address: b.Address}, nil
	}
	if address == "" {
		return nil, errors.New("checkpoints: want a folder, or an address such as s3://BUCKET/PREFIX")
	}
	if err := location.CheckStore(address); err != nil {
		return nil, fmt.Errorf("checkpoints: %w", err)
	}
	return openFolder(location.Path(address), diskFor(lookup)), nil
}

// Close lets go of what writing holds.
func (a *Archive) Close() { a.store.close() }

// path is how a checkpoint is named to people, and found by them.
func (a *Archive) path(step int) string {
	if remote(a.address) {
		return a.address + "/" + stepName(step)
	}
	return path.Join(a.address, stepName(step))
}

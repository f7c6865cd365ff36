// Package mirror caches object store data on the local disk, for code that reads files. All processes on a host
// share one copy of each version:
//
//	CACHE/KEY/lock                held while downloading; KEY is a hash of the URL
//	CACHE/KEY/VERSION.part/…      a partial download, which the next process resumes
//	CACHE/KEY/VERSION/NAME        a complete, immutable file or directory
package mirror

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"

	"github.com/gorun-ml/gorun/internal/net/transfer"
	"github.com/gorun-ml/gorun/internal/storage/location"
	"github.com/gorun-ml/gorun/internal/storage/store"
	"github.com/gorun-ml/gorun/internal/sys/atomicfile"
	"github.com/gorun-ml/gorun/internal/sys/disk"
)

// A Host downloads object store data to this machine's disk. Its fields specify where the copies are cached and how
// stores are accessed.
type Host struct {
	Lookup   func(name string) (string, bool) // looks up environment variables
	Cache    func() (string, error)           // creates and returns the cache's root directory
	Progress io.Writer                        // receives whole lines; nil for no output
}

// fetchers is the number of concurrent downloads.
const fetchers = 16

// Local returns a local path for its argument, which is a path or an object store URL. It downloads the object or
// prefix at a URL, unless the current version is cached. A * in the URL's last segment matches any characters, and
// the result is then a directory of the matches. Errors do not include the path or URL, so the caller should add
// it.
func (h Host) Local(ctx context.Context, text string) (string, error) {
	address, err := Resolve(text)
	if err != nil {
		return "", errors.New(strings.TrimPrefix(err.Error(), location.Shown(text)+": "))
	}
	if !store.IsAddress(address) {
		return address, nil
	}
	const tries = 3
	for range tries {
		if local, err := h.fetch(ctx, address); !errors.Is(err, store.ErrChanged) {
			return local, err
		}
	}
	return "", fmt.Errorf("changed %d times during the download: wait until it is completely written", tries)
}

// Folder creates and returns the cache directory for a URL.
func (h Host) Folder(address string) (string, error) {
	root, err := h.Cache()
	if err != nil {
		return "", fmt.Errorf("no cache directory for the download: %w: set XDG_CACHE_HOME", err)
	}
	dir := filepath.Join(root, digest(strings.TrimRight(address, "/")))
	return dir, os.MkdirAll(dir, 0o700)
}

func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:12])
}

// fetch downloads the object or prefix at address into the cache, unless its current version is there, and returns
// the local path. It returns store.ErrChanged if the data changed during the download.
func (h Host) fetch(ctx context.Context, address string) (string, error) {
	s, err := h.scan(ctx, address)
	if err != nil {
		return "", err
	}
	defer s.bucket.Close()
	dir, err := h.Folder(address)
	if err != nil {
		return "", err
	}
	whole := filepath.Join(dir, s.version)
	local := filepath.Join(whole, s.name)
	if exists(local) {
		return local, nil
	}
	unlock, err := disk.Lock(ctx, filepath.Join(dir, "lock"), nil)
	if err != nil {
		return "", err
	}
	defer unlock()
	if exists(local) {
		return local, nil
	}
	part := whole + ".part"
	if err := tidy(dir, part); err != nil {
		return "", err
	}
	if err := h.fill(ctx, address, s, part); err != nil {
		return "", err
	}
	after, err := h.scan(ctx, address)
	if err != nil {
		return "", err
	}
	after.bucket.Close()
	if after.version != s.version {
		return "", errors.Join(store.ErrChanged, os.RemoveAll(part))
	}
	if err := os.RemoveAll(whole); err != nil { // its contents were deleted externally
		return "", err
	}
	return local, os.Rename(part, whole)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// tidy removes the partial downloads that killed processes left in dir. The second argument is the one to keep,
// because it is about to be resumed.
func tidy(dir, part string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if old := filepath.Join(dir, e.Name()); old != part && strings.HasSuffix(old, ".part") {
			err = errors.Join(err, os.RemoveAll(old))
		}
	}
	return err
}

// fill downloads the objects of s concurrently into a staging directory (part). It skips objects that an earlier
// attempt has completed.
func (h Host) fill(ctx context.Context, address string, s source, part string) error {
	place := func(o store.Object) string {
		if s.file {
			return filepath.Join(part, s.name)
		}
		return filepath.Join(part, s.name, filepath.FromSlash(o.Name))
	}
	if err := os.MkdirAll(part, 0o700); err != nil {
		return err
	}
	atomicfile.Sweep(part, "")
	lacking, bytes := make(chan store.Object, len(s.objects)), int64(0)
	for _, o := range s.objects {
		if info, err := os.Stat(place(o)); err != nil || info.Size() != o.Bytes {
			lacking <- o
			bytes += o.Bytes
		}
	}
	close(lacking)
	if err := disk.Room(part, bytes); err != nil {
		return fmt.Errorf("%w: free some space, or choose another directory with XDG_CACHE_HOME", err)
	}
	meter := transfer.NewProgress(h.Progress, address, "fetch")
	meter.Begin(bytes)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var all sync.WaitGroup
	for range fetchers {
		all.Go(func() {
			for o := range lacking {
				if err := download(ctx, s.bucket, o.Name, part, place(o), meter); err != nil {
					cancel(err)
					return
				}
			}
		})
	}
	all.Wait()
	if ctx.Err() == nil {
		meter.End()
	}
	return context.Cause(ctx)
}

// download atomically saves the named object to a local file (to), and counts its bytes in meter. It keeps its
// temporary file in the staging directory (part), where the next process can clean it up.
func download(ctx context.Context, b *store.Bucket, name, part, to string, meter io.Writer) error {
	r, _, err := b.Get(ctx, name)
	if errors.Is(err, fs.ErrNotExist) {
		return store.ErrChanged
	} else if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	defer r.Close() // read-only
	// A data set may have many small objects, and one that a crash undoes is fetched again.
	f, err := atomicfile.Create(part, atomicfile.Options{Durability: atomicfile.SyncContents})
	if err == nil {
		defer f.Discard()
		_, err = io.Copy(io.MultiWriter(f, meter), r)
	}
	if err == nil {
		err = os.MkdirAll(filepath.Dir(to), 0o700)
	}
	if err == nil {
		err = f.Commit(to)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", path.Base(name), err)
	}
	return nil
}

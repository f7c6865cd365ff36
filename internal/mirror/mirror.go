// Package mirror keeps copies of what object stores hold on this host, for code that reads files.
// The processes of a host share one copy of each version:
//
//	CACHE/KEY/lock                of who fetches; KEY is a digest of the address
//	CACHE/KEY/VERSION.part/…      what has come so far; the next process goes on with it
//	CACHE/KEY/VERSION/NAME        a file or a folder, whole, and never changed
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

	"github.com/gorun-ml/gorun/internal/disk"
	"github.com/gorun-ml/gorun/internal/location"
	"github.com/gorun-ml/gorun/internal/store"
)

// Host is where copies are kept, and how stores are reached from there.
type Host struct {
	Lookup   func(name string) (string, bool) // the environment
	Cache    func() (string, error)           // makes the folder of all copies
	Progress io.Writer                        // takes whole lines; nil for none
}

// fetchers is how many objects are on their way at once.
const fetchers = 16

// Local is the path of what text names. An object or a prefix of a store is fetched, unless this host
// has its present version. A star in the last part stands for any characters, and gives a folder.
// The error leaves it to the caller to name text.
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
	return "", fmt.Errorf("has changed %d times while it was fetched: wait until it is written", tries)
}

// Folder makes the folder of the cache that belongs to an address.
func (h Host) Folder(address string) (string, error) {
	root, err := h.Cache()
	if err != nil {
		return "", fmt.Errorf("no folder for its copy: %w: name one by XDG_CACHE_HOME", err)
	}
	dir := filepath.Join(root, digest(strings.TrimRight(address, "/")))
	return dir, os.MkdirAll(dir, 0o700)
}

func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:12])
}

// fetch returns store.ErrChanged if what has come is not of one version.
func (h Host) fetch(ctx context.Context, address string) (string, error) {
	s, err := h.survey(ctx, address)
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
	after, err := h.survey(ctx, address)
	if err != nil {
		return "", err
	}
	after.bucket.Close()
	if after.version != s.version {
		return "", errors.Join(store.ErrChanged, os.RemoveAll(part))
	}
	if err := os.RemoveAll(whole); err != nil { // somebody has emptied it
		return "", err
	}
	return local, os.Rename(part, whole)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// tidy removes what killed processes have left of other versions than that of part.
func tidy(dir, part string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if old := filepath.Join(dir, e.Name()); old != part && strings.HasSuffix(old, ".part") {
			err = errors.Join(err, os.RemoveAll(old))
		}
	}
	return err
}

// fill fetches the objects that part lacks.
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
	disk.Sweep(part, "")
	lacking, bytes := make(chan store.Object, len(s.objects)), int64(0)
	for _, o := range s.objects {
		if info, err := os.Stat(place(o)); err != nil || info.Size() != o.Bytes {
			lacking <- o
			bytes += o.Bytes
		}
	}
	close(lacking)
	if err := disk.Room(part, bytes); err != nil {
		return fmt.Errorf("%w: free some, or name another folder by XDG_CACHE_HOME", err)
	}
	told := begin(h.Progress, address, bytes)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var all sync.WaitGroup
	for range fetchers {
		all.Go(func() {
			for o := range lacking {
				if err := download(ctx, s.bucket, o.Name, part, place(o), told); err != nil {
					cancel(err)
					return
				}
			}
		})
	}
	all.Wait()
	if ctx.Err() == nil {
		told.end()
	}
	return context.Cause(ctx)
}

// download has an object appear whole at to. Its draft lies in part, where the next process finds it.
func download(ctx context.Context, b *store.Bucket, name, part, to string, told io.Writer) error {
	r, _, err := b.Get(ctx, name)
	if errors.Is(err, fs.ErrNotExist) {
		return store.ErrChanged
	} else if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	defer r.Close() // only read from
	draft, err := disk.Draft(filepath.Join(part, "object"), func(w io.Writer) error {
		_, err := io.Copy(io.MultiWriter(w, told), r)
		return err
	})
	if err == nil {
		err = os.MkdirAll(filepath.Dir(to), 0o700)
	}
	if err == nil {
		err = os.Rename(draft, to)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", path.Base(name), err)
	}
	return nil
}

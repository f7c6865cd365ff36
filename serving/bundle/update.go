package bundle

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"syscall"

	"github.com/gorun-ml/gorun/internal/storage/store"
	"github.com/gorun-ml/gorun/internal/sys/disk"
	"github.com/gorun-ml/gorun/serving/onnx"
)

// An update stages a new state of a bundle in a temporary subdirectory while the bundle is locked. Once complete,
// the subdirectory is renamed to .new-ready and its files are moved into place, SHA256SUMS last:
//
//	.new-123/3/…  .new-123/README.md  …  .new-123/SHA256SUMS
//	.new-ready/3/…  …                    after a crash, the next writer finishes from here
//	3/…  README.md  …  SHA256SUMS
type update struct {
	dir, temp string
	listed    map[string]string // digests of the new state, by file name
	unlock    func()
	step      func() // hook for tests, called around each externally visible change
}

const (
	ready   = unfinished + "ready"
	removed = unfinished + "removed"
	probe   = unfinished + "probe" // the object that CheckWritable writes to an object store
	dropped = "dropped-"           // name prefix of the marker file for a version to delete
)

// begin starts an update of the local bundle dir. It locks the bundle and recovers any update that a killed writer
// left behind.
func begin(dir string, step func()) (*update, error) {
	unlock, err := lock(dir)
	if err != nil {
		return nil, fmt.Errorf("bundle %s: %w", dir, err)
	}
	u := &update{dir: dir, unlock: unlock, step: step}
	if err := u.prepare(); err != nil {
		unlock()
		return nil, err
	}
	return u, nil
}

func (u *update) prepare() error {
	if err := checkBundleDir(u.dir); err != nil {
		return err
	}
	if err := u.finish(); err != nil {
		return fmt.Errorf("bundle %s: %w", u.dir, err)
	}
	var err error
	u.listed, _, err = readSums(u.dir)
	if errors.As(err, new(*missingError)) { // the directory is new; see checkBundleDir
		u.listed, err = make(map[string]string), nil
	}
	if err != nil {
		return err
	}
	if u.temp, err = os.MkdirTemp(u.dir, unfinished); err != nil {
		return fmt.Errorf("bundle %s: %w", u.dir, err)
	}
	return nil
}

// lock takes an exclusive lock on the bundle, waiting for other processes to release it. It returns immediately on
// file systems without locks, such as some mounted object stores.
func lock(dir string) (unlock func(), err error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	for syscall.Flock(int(f.Fd()), syscall.LOCK_EX) == syscall.EINTR {
	}
	return func() { f.Close() }, nil
}

// CheckFolder returns an error if dir is a file or holds something other than a bundle.
func CheckFolder(dir string) error {
	dir, err := resolve(dir)
	if err != nil {
		return err
	}
	if store.IsAddress(dir) {
		ctx := context.Background() // the store applies its own request timeouts
		return withStored(ctx, dir, func(s *stored) error {
			_, _, err := s.scan(ctx)
			return err
		})
	}
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return checkBundleDir(dir)
}

// CheckWritable returns an error unless a version can be added to the bundle dir. It calls CheckName and
// CheckFolder and then attempts a write. It leaves no files behind.
func CheckWritable(dir string) error {
	place, err := resolve(dir)
	if err = cmp.Or(err, CheckName(dir), CheckFolder(dir)); err != nil {
		return err
	}
	if store.IsAddress(place) {
		ctx := context.Background() // the store applies its own request timeouts
		err = withStored(ctx, place, func(s *stored) error { return s.Probe(ctx, probe) })
	} else {
		err = disk.Writable(place)
	}
	if err != nil {
		return fmt.Errorf("bundle %s: %w: choose a directory that you can write to", dir, err)
	}
	return nil
}

// checkBundleDir returns an error if dir holds something other than a bundle.
func checkBundleDir(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("bundle %s: %w", dir, err)
	}
	others := false
	for _, e := range entries {
		if e.Name() == sums || e.Name() == ready {
			return nil
		}
		others = others || !strings.HasPrefix(e.Name(), unfinished) && !strings.HasPrefix(e.Name(), disk.ProbePrefix)
	}
	if others {
		return fmt.Errorf("bundle %s: the directory has other files and no %s: use a new directory or one that holds a bundle", dir, sums)
	}
	return nil
}

// end discards the update if it was not committed, and unlocks the bundle.
func (u *update) end(err *error) {
	*err = errors.Join(*err, os.RemoveAll(u.temp))
	u.unlock()
}

// commit regenerates the bundle-wide files and moves the update into place. m is the model of the newest version.
// If this update adds that version, modules lists the Go modules of the program that wrote it.
func (u *update) commit(m *onnx.Model, newest int, modules []debug.Module) error {
	if err := u.describe(m, newest, modules); err != nil {
		return fmt.Errorf("bundle %s: %w", u.dir, err)
	}
	u.step()
	if err := os.Rename(u.temp, filepath.Join(u.dir, ready)); err != nil {
		return fmt.Errorf("bundle %s: %w", u.dir, err)
	}
	if err := u.finish(); err != nil {
		return fmt.Errorf("bundle %s: %w", u.dir, err)
	}
	return nil
}

// describe writes the bundle-wide files (config.pbtxt, README.md, the SBOM and SHA256SUMS) into the staging
// directory. The arguments are as for commit.
func (u *update) describe(m *onnx.Model, newest int, modules []debug.Module) error {
	before, err := readBOM(u.dir)
	if err != nil {
		return err
	}
	add := func(file string, text []byte) error {
		sum := sha256.Sum256(text)
		u.listed[file] = hex.EncodeToString(sum[:])
		return replace(filepath.Join(u.temp, file), text)
	}
	name := Name(u.dir)
	if err := errors.Join(add("config.pbtxt", []byte(tritonConfig(name, m))), add("README.md", []byte(readme(name, m)))); err != nil {
		return err
	}
	inside, err := document(buildBOM(name, u.listed, newest, modules, before))
	if err != nil {
		return err
	}
	return errors.Join(add(inventory, inside), replace(filepath.Join(u.temp, sums), sumsOf(u.listed)))
}

// finish moves the files of a fully staged update (.new-ready) into place, resuming if its writer was killed
// midway. It also removes incomplete updates that killed writers left behind.
func (u *update) finish() error {
	from := filepath.Join(u.dir, ready)
	entries, err := os.ReadDir(from)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if _, err := os.Stat(filepath.Join(from, sums)); err == nil {
		// The old signature does not cover the new state.
		if err := u.ignoreMissing(os.Remove(filepath.Join(u.dir, SignatureFile))); err != nil {
			return err
		}
		for _, e := range entries {
			if number, goes := strings.CutPrefix(e.Name(), dropped); goes {
				err = u.ignoreMissing(os.Rename(filepath.Join(u.dir, number), filepath.Join(u.dir, removed)))
			} else if e.Name() != sums {
				err = os.Rename(filepath.Join(from, e.Name()), filepath.Join(u.dir, e.Name()))
			}
			if err != nil {
				return err
			}
			u.step()
		}
		if err := os.Rename(filepath.Join(from, sums), filepath.Join(u.dir, sums)); err != nil {
			return err
		}
		u.step()
	}
	if entries, err = os.ReadDir(u.dir); err != nil {
		return err
	}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), unfinished) {
			if err := os.RemoveAll(filepath.Join(u.dir, e.Name())); err != nil {
				return err
			}
		}
	}
	return nil
}

// ignoreMissing returns err, or nil if err reports a missing file, because a killed writer may already have removed
// that file.
func (u *update) ignoreMissing(err error) error {
	u.step()
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

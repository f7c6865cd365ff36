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

	"github.com/gorun-ml/gorun/internal/disk"
	"github.com/gorun-ml/gorun/internal/store"
	"github.com/gorun-ml/gorun/serving/onnx"
)

// update is a new state of a bundle, which is written to a folder inside of it while the bundle
// is locked. When that folder is whole it is called ready, and its files are moved to their
// places, the list of digests last:
//
//	.new-123/3/…  .new-123/README.md  …  .new-123/SHA256SUMS
//	.new-ready/3/…  …                    from here on whoever comes next finishes it
//	3/…  README.md  …  SHA256SUMS
type update struct {
	dir, temp string
	listed    map[string]string // digests by name, of the new state
	unlock    func()
	step      func() // is called before each change that others see
}

const (
	ready   = unfinished + "ready"
	removed = unfinished + "removed"
	probe   = unfinished + "probe" // what CheckWritable puts into an object store
	dropped = "dropped-"           // begins the name of a file in an update, for a version that goes
)

// begin locks the bundle and finishes what writers that were killed had begun.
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
	if err := ours(u.dir); err != nil {
		return err
	}
	if err := u.finish(); err != nil {
		return fmt.Errorf("bundle %s: %w", u.dir, err)
	}
	var err error
	u.listed, _, err = readSums(u.dir)
	if errors.As(err, new(*missingError)) { // the folder is new, see ours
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

// lock waits until no other process changes the bundle. Where the file system has no locks, as
// some object stores that are mounted, there is nothing to wait for.
func lock(dir string) (unlock func(), err error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	for syscall.Flock(int(f.Fd()), syscall.LOCK_EX) == syscall.EINTR {
	}
	return func() { f.Close() }, nil
}

// CheckFolder says why no bundle can be written to dir: it is a file, or holds something else.
func CheckFolder(dir string) error {
	dir, err := resolve(dir)
	if err != nil {
		return err
	}
	if store.IsAddress(dir) {
		ctx := context.Background() // the store bounds each request
		return withStored(ctx, dir, func(s *stored) error {
			_, _, err := s.survey(ctx)
			return err
		})
	}
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return ours(dir)
}

// CheckWritable returns an error unless a version can be added to the bundle dir. It is CheckName and
// CheckFolder, and then tries to write there. It leaves nothing behind.
func CheckWritable(dir string) error {
	place, err := resolve(dir)
	if err = cmp.Or(err, CheckName(dir), CheckFolder(dir)); err != nil {
		return err
	}
	if store.IsAddress(place) {
		ctx := context.Background() // the store bounds each request
		err = withStored(ctx, place, func(s *stored) error { return s.Probe(ctx, probe) })
	} else {
		err = disk.Writable(place)
	}
	if err != nil {
		return fmt.Errorf("bundle %s: %w: choose a folder that you can write to", dir, err)
	}
	return nil
}

// ours refuses a folder that holds something else.
func ours(dir string) error {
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
		return fmt.Errorf("bundle %s: the folder has other files and no %s: give a new folder, or one that holds a bundle", dir, sums)
	}
	return nil
}

// end forgets an update that was not committed, and unlocks the bundle.
func (u *update) end(err *error) {
	*err = errors.Join(*err, os.RemoveAll(u.temp))
	u.unlock()
}

// commit describes the bundle anew, whose newest version has the model, and puts the update in
// its place. If that version is new, modules are those of the program that has written it.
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

// describe writes the files that are about all versions.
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
	inside, err := document(bill(name, u.listed, newest, modules, before))
	if err != nil {
		return err
	}
	return errors.Join(add(inventory, inside), replace(filepath.Join(u.temp, sums), sumsOf(u.listed)))
}

// finish moves the files of an update that is ready to their places, those that are left if its
// writer was killed, and removes what killed writers had not made ready.
func (u *update) finish() error {
	from := filepath.Join(u.dir, ready)
	entries, err := os.ReadDir(from)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if _, err := os.Stat(filepath.Join(from, sums)); err == nil {
		// Who has signed the bundle has not signed this state of it.
		if err := u.gone(os.Remove(filepath.Join(u.dir, SignatureFile))); err != nil {
			return err
		}
		for _, e := range entries {
			if number, goes := strings.CutPrefix(e.Name(), dropped); goes {
				err = u.gone(os.Rename(filepath.Join(u.dir, number), filepath.Join(u.dir, removed)))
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

// gone passes over what was removed by a writer that was killed then.
func (u *update) gone(err error) error {
	u.step()
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// Package atomicfile writes files so that a reader sees either the old contents or the new ones, never a mixture.
//
// The contents go to a temporary file, which is synced and then renamed. The directory is synced last, so that the
// new name also survives a power failure. [Write] does all of this in one call. [Create] is for callers that need
// the temporary file itself.
package atomicfile

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
)

// tempSuffix ends the name of every temporary file.
const tempSuffix = ".draft"

// A Durability says how much of a write survives a crash of the host. If only the process crashes, a write is atomic
// at every level.
type Durability int

const (
	// SyncAll syncs the file and its directory. A completed write survives.
	SyncAll Durability = iota
	// SyncContents syncs only the file. A completed write may be undone, but leaves no partial file.
	SyncContents
	// SyncNone syncs nothing, so a crash of the host may leave a partial file. It is for files that are useless after
	// a reboot or that their readers validate, in places where waiting for the disk would delay a job.
	SyncNone
)

// Options configures a write. The zero value writes a durable file with the permissions of [os.Create].
type Options struct {
	// Perm is the file's permissions. Zero means 0666 before the umask. With any other value, only the owner can read
	// the file until it is complete, and the umask does not restrict the group or others.
	Perm fs.FileMode
	// TempPrefix begins the name of the temporary file. The default hides the file: see [TempPrefix].
	TempPrefix string
	Durability Durability
	// KeepOpen leaves a committed [File] open, with any lock that the caller holds on it. The caller must close it.
	KeepOpen bool
}

// Write atomically creates or replaces the file at path with the contents that fill writes. It leaves no temporary
// file behind if it fails.
func Write(path string, o Options, fill func(io.Writer) error) error {
	o.TempPrefix = cmp.Or(o.TempPrefix, TempPrefix(filepath.Base(path)))
	o.KeepOpen = false
	f, err := Create(filepath.Dir(path), o)
	if err != nil {
		return err
	}
	defer f.Discard()
	if err := fill(f.File); err != nil {
		return err
	}
	return f.Commit(path)
}

// WriteBytes is like [Write] for contents that are in memory.
func WriteBytes(path string, o Options, data []byte) error {
	return Write(path, o, func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	})
}

// TempPrefix returns the default prefix of the temporary file that [Write] creates for a file with the given name.
// For "a.txt" it is ".a.txt.". A long name is shortened, so that the temporary name stays within the limits of file
// systems.
func TempPrefix(name string) string {
	return "." + strings.ToValidUTF8(name[:min(len(name), 100)], "") + "."
}

// A File is a temporary file that gets its final name when it is committed.
type File struct {
	*os.File
	options   Options
	sealed    bool
	sealErr   error
	committed bool
}

// Create creates a temporary file in dir, which must be on the same file system as the final path. The caller must
// call [File.Discard] unless it commits the file, and usually defers that call.
func Create(dir string, o Options) (*File, error) {
	perm := fs.FileMode(0o600)
	if o.Perm == 0 {
		perm = 0o666
	}
	name := fmt.Sprintf("%s%016x%s", cmp.Or(o.TempPrefix, "."), rand.Uint64(), tempSuffix)
	f, err := os.OpenFile(filepath.Join(dir, name), os.O_RDWR|os.O_CREATE|os.O_EXCL, perm)
	if err != nil {
		return nil, err
	}
	return &File{File: f, options: o}, nil
}

// Seal sets the file's permissions, syncs it and closes it, as its options say, but keeps the temporary name. Commit
// calls Seal if the caller has not. Further calls return the result of the first.
func (f *File) Seal() error {
	if f.sealed {
		return f.sealErr
	}
	var err error
	if perm := f.options.Perm; perm != 0 && perm != 0o600 { // some file systems refuse chmod
		err = f.Chmod(perm)
	}
	if err == nil && f.options.Durability != SyncNone {
		err = f.Sync()
	}
	if !f.options.KeepOpen {
		err = cmp.Or(err, f.Close())
	}
	f.sealed, f.sealErr = true, err
	return err
}

// Commit moves the file to path, replacing any file there.
func (f *File) Commit(path string) error {
	return f.commit(path, os.Rename)
}

// CommitNew moves the file to path unless path exists, in which case the error matches [fs.ErrExist]. It fails on a
// file system without hard links, and the caller may then fall back to [File.Commit].
func (f *File) CommitNew(path string) error {
	return f.commit(path, func(from, to string) error {
		if err := os.Link(from, to); err != nil {
			return err
		}
		_ = os.Remove(from) // a leftover is only a second name
		return nil
	})
}

func (f *File) commit(path string, move func(from, to string) error) error {
	if err := f.Seal(); err != nil {
		return err
	}
	if !f.committed { // otherwise an earlier call failed only to sync the directory
		if err := move(f.Name(), path); err != nil {
			return err
		}
		f.committed = true
	}
	if f.options.Durability != SyncAll {
		return nil
	}
	return SyncDir(filepath.Dir(path))
}

// Discard closes and removes the temporary file. It does nothing if the file has been committed.
func (f *File) Discard() {
	if !f.committed {
		_ = f.Close() // it may be closed already
		_ = os.Remove(f.Name())
	}
}

// SyncDir makes a directory's entries durable. It does nothing where that is impossible: on Windows, on file systems
// that cannot sync a directory, and if the user may write to the directory but not read it.
func SyncDir(dir string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	f, err := os.Open(dir)
	if err == nil {
		err = cmp.Or(f.Sync(), f.Close())
	}
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EINVAL) {
		return nil
	}
	return err
}

// Sweep removes the temporary files that killed processes left in dir. It considers only files that have the default
// prefix and whose final name would begin with prefix. The caller must hold the lock under which they are written.
func Sweep(dir, prefix string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), "."+prefix) && strings.HasSuffix(e.Name(), tempSuffix) {
			_ = os.Remove(filepath.Join(dir, e.Name())) // the next sweep tries again
		}
	}
}

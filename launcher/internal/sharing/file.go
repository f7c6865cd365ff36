package sharing

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/gorun-ml/gorun/internal/sys/access"
)

// PrepareFile checks that this process can write a job's result file at path. It creates the file's directory if
// needed, and gives the job's owner, whose user ID is owner, read access to what it creates. If replaced is true,
// the caller will replace the file by a rename. Otherwise the caller will append to it.
func PrepareFile(path string, replaced bool, owner int) error {
	dir := filepath.Dir(path)
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return err
		}
		if err := allowOwner(dir, owner); err != nil {
			return err
		}
	}
	if replaced {
		return tryReplace(path)
	}
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return nil // opening a pipe would wait for its reader
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), allowOwner(path, owner))
}

// allowOwner gives the job's owner access to a file or directory that this user's umask has made private.
func allowOwner(path string, owner int) error {
	info, err := os.Stat(path)
	if err != nil || owner == 0 || owner == os.Geteuid() || ownerOf(info) != os.Geteuid() || info.Mode()&mayRead != 0 {
		return err
	}
	return access.Give(path, owner)
}

// tryReplace checks that a new file can be renamed to path.
func tryReplace(path string) error {
	f, err := os.CreateTemp(filepath.Dir(path), ".try-*")
	if err != nil {
		return err
	}
	if err := errors.Join(f.Close(), os.Remove(f.Name())); err != nil {
		return err
	}
	old, missing := os.Lstat(path)
	dir, err := os.Stat(filepath.Dir(path))
	if me := os.Geteuid(); err == nil && missing == nil && dir.Mode()&fs.ModeSticky != 0 && me != 0 && me != ownerOf(old) && me != ownerOf(dir) {
		return errors.New("a file of that name exists and belongs to another user")
	}
	return err
}

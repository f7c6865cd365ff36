package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// users is the file on which every process that uses a directory holds a shared lock.
const users = "users"

// Use creates a private directory and protects it from RemoveUnused until release is called or the process exits.
func Use(dir string) (release func(), err error) {
	path := filepath.Join(dir, users)
	for range 100 { // another process may remove the directory at any point before it is locked
		var f *os.File
		if err = Private(dir); err == nil {
			f, err = os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
		}
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		lockShared(f)
		if stillAt(f, path) {
			return func() { f.Close() }, nil
		}
		f.Close()
		err = &fs.PathError{Op: "lock", Path: path, Err: fs.ErrNotExist}
	}
	return nil, err
}

// RemoveUnused removes a directory created by Use, unless a process is still using it.
func RemoveUnused(dir string) {
	path := filepath.Join(dir, users)
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return
	}
	gone := unused(f) && stillAt(f, path)
	if gone {
		// Remove the lock file last, so that a new user finds the directory empty.
		entries, _ := os.ReadDir(dir)
		for _, e := range entries {
			if e.Name() != users {
				os.RemoveAll(filepath.Join(dir, e.Name()))
			}
		}
		os.Remove(path)
	}
	f.Close()
	if gone {
		os.Remove(dir)
	}
}

func stillAt(f *os.File, path string) bool {
	held, err := f.Stat()
	if err != nil {
		return false
	}
	there, err := os.Stat(path)
	return err == nil && os.SameFile(held, there)
}

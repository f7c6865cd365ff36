package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// users is the file in a folder on which all its users hold a shared lock.
const users = "users"

// Use makes a private folder, which RemoveUnused leaves alone until release is called or the process dies.
func Use(dir string) (release func(), err error) {
	path := filepath.Join(dir, users)
	for range 100 { // another process may remove the folder at any point before it is locked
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

// RemoveUnused removes a folder that Use has made, unless a process still uses it.
func RemoveUnused(dir string) {
	path := filepath.Join(dir, users)
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return
	}
	gone := unused(f) && stillAt(f, path)
	if gone {
		// The lock goes last, so that a new user finds the folder empty.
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

// Package cache keeps what data sets were made of in the user's cache, so that the next start of a
// rank needs nothing else, and takes no longer than it must: all others wait for it.
package cache

import (
	"errors"
	"io"
	"os"
	"path/filepath"
)

// Path is where a file is kept.
func Path(folder, name string) (string, error) {
	dir, err := os.UserCacheDir()
	return filepath.Join(dir, "gorun", folder, name), err
}

// Keep writes what from holds to a file, which is there as a whole or not at all. Several
// processes may do so at once.
func Keep(path string, from io.Reader) (err error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	out, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+"-")
	if err != nil {
		return err
	}
	_, err = io.Copy(out, from)
	if err = errors.Join(err, out.Close()); err == nil {
		err = os.Rename(out.Name(), path)
	}
	if err != nil {
		err = errors.Join(err, os.Remove(out.Name()))
	}
	return err
}

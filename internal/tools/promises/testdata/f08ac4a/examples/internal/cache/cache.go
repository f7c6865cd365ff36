// Package cache stores data set files in the user's cache directory. A restarted rank then needs no other source
// and starts quickly, which matters because all other ranks wait for it.
package cache

import (
	"errors"
	"io"
	"os"
	"path/filepath"
)

// Path returns the path of a file in the cache.
func Path(folder, name string) (string, error) {
	dir, err := os.UserCacheDir()
	return filepath.Join(dir, "gorun", folder, name), err
}

// Keep atomically writes the contents of from to path. Several processes may call it concurrently.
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

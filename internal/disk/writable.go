package disk

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// ProbePrefix begins the name of the file that Writable creates for a moment.
const ProbePrefix = ".gorun-probe-"

// Writable returns an error unless files can be written in dir or, if dir does not exist yet, in the nearest
// folder above it. It writes a byte to find out, and leaves nothing behind. The error names no path.
func Writable(dir string) error {
	dir = filepath.Clean(dir)
	for {
		if _, err := os.Lstat(dir); !errors.Is(err, fs.ErrNotExist) || dir == filepath.Dir(dir) {
			break
		}
		dir = filepath.Dir(dir)
	}
	f, err := os.CreateTemp(dir, ProbePrefix)
	if err == nil {
		_, err = f.Write([]byte{0})
		err = cmp.Or(err, f.Close())
		_ = os.Remove(f.Name()) // a leftover is harmless
	}
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		return failed.Err
	}
	return err
}

// Replaceable returns an error unless Replace could write a file at path, once its folder exists.
func Replaceable(path string) error {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return errors.New("is a folder")
	}
	return Writable(filepath.Dir(path))
}

package disk

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// ProbePrefix is the name prefix of the temporary file that Writable creates.
const ProbePrefix = ".gorun-probe-"

// Writable returns an error unless files can be written in dir or, if dir does not exist yet, in its nearest
// existing ancestor. It tests this by writing one byte, and leaves nothing behind. The error does not include a
// path.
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

// Replaceable returns an error unless a file could be written atomically at path once its directory exists.
func Replaceable(path string) error {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return errors.New("is a directory")
	}
	return Writable(filepath.Dir(path))
}

package image

import (
	"archive/tar"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// Archive packs an OCI layout directory into a tar file that container engines can load. The argument to is the
// path of the tar file, and layout is the directory. The file is written atomically, and the same layout always
// produces the same bytes.
func Archive(ctx context.Context, to, layout string) (err error) {
	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(to), ".new-")
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, os.Remove(f.Name()))
		}
	}()
	defer f.Close()
	out := tar.NewWriter(f)
	err = fs.WalkDir(os.DirFS(layout), ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil || name == ".":
			return err
		case d.IsDir():
			return entry{name: name + "/", mode: 0o755}.write(ctx, out)
		}
		return entry{name: name, mode: 0o644, path: filepath.Join(layout, name)}.write(ctx, out)
	})
	if err != nil {
		return err
	}
	if err := errors.Join(out.Close(), f.Chmod(0o644), f.Sync()); err != nil {
		return err
	}
	return os.Rename(f.Name(), to)
}

package image

import (
	"archive/tar"
	"context"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/gorun-ml/gorun/internal/sys/atomicfile"
)

// Archive packs an OCI layout directory into a tar file that container engines can load. The argument to is the
// path of the tar file, and layout is the directory. The file is written atomically, and the same layout always
// produces the same bytes.
func Archive(ctx context.Context, to, layout string) error {
	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
		return err
	}
	f, err := atomicfile.Create(filepath.Dir(to), atomicfile.Options{Perm: 0o644, TempPrefix: ".new-"})
	if err != nil {
		return err
	}
	defer f.Discard()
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
	if err := out.Close(); err != nil {
		return err
	}
	return f.Commit(to)
}

package image

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// A File is a file or directory in the working directory of a training image.
type File struct {
	name string // path in the image, relative to the working directory
	path string // path on this machine; "" for a directory
	mode int64
}

// Collect lists the given files and the contents of the given directories. A path under the working directory keeps
// its relative location in the image, and any other path is stored under its base name. Collect follows symlinks
// and skips .git directories.
func Collect(paths []string) ([]File, error) {
	all := map[string]File{}
	for _, p := range paths {
		name := filepath.Clean(p)
		if !filepath.IsLocal(p) {
			whole, err := filepath.Abs(p)
			if err != nil {
				return nil, err
			}
			if name = filepath.Base(whole); p == "" || !filepath.IsLocal(name) {
				return nil, fmt.Errorf("%q: want a file or directory that has a name", p)
			}
		}
		name = filepath.ToSlash(name)
		for up := path.Dir(name); up != "."; up = path.Dir(up) {
			if err := place(all, File{name: up, mode: 0o755}, p); err != nil {
				return nil, err
			}
		}
		if err := collect(all, name, filepath.Clean(p), nil); err != nil {
			return nil, err
		}
	}
	delete(all, ".")
	return slices.SortedFunc(maps.Values(all), func(a, b File) int { return strings.Compare(a.name, b.name) }), nil
}

// collect adds a file, or a directory and its contents. above lists the ancestor directories, for detecting symlink
// loops.
func collect(all map[string]File, name, file string, above []fs.FileInfo) error {
	info, err := os.Stat(file)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%s: no such file or directory", file)
	case err != nil:
		return err
	case strings.HasPrefix(path.Base(name), ".wh."):
		return fmt.Errorf("%s: in an image, the prefix .wh. marks a deleted file: rename it", file)
	case info.Mode().IsRegular() && info.Mode()&0o100 != 0:
		return place(all, File{name, file, 0o755}, file)
	case info.Mode().IsRegular():
		return place(all, File{name, file, 0o644}, file)
	case !info.IsDir():
		return fmt.Errorf("%s: is not a regular file or directory: move it elsewhere", file)
	case slices.ContainsFunc(above, func(a fs.FileInfo) bool { return os.SameFile(a, info) }):
		return fmt.Errorf("%s: is a link to one of its parent directories: remove it", file)
	}
	if err := place(all, File{name: name, mode: 0o755}, file); err != nil {
		return err
	}
	inside, err := os.ReadDir(file)
	for _, e := range inside {
		if err == nil && e.Name() != ".git" {
			err = collect(all, path.Join(name, e.Name()), filepath.Join(file, e.Name()), append(above, info))
		}
	}
	return err
}

// place adds f to the map of collected files, keyed by its path in the image. It returns an error if a different
// file already has that path. The last argument is f's local path, for the error message.
func place(all map[string]File, f File, from string) error {
	if other, taken := all[f.name]; taken && other != f {
		return fmt.Errorf("%s: another file also maps to /%s/%s in the image: rename one", from, workPath, f.name)
	}
	all[f.name] = f
	return nil
}

// workFiles returns the layer entries for a training image's working directory, /work, and the given files in it.
// Collect has sorted each directory before its contents.
func workFiles(files []File) []entry {
	entries := []entry{{name: workPath + "/", mode: 0o1777}}
	for _, f := range files {
		e := entry{name: workPath + "/" + f.name, mode: f.mode, path: f.path}
		if f.path == "" {
			e.name += "/"
		}
		entries = append(entries, e)
	}
	return entries
}

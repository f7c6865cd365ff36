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

// File is a file or folder in the working directory of an image that trains.
type File struct {
	name string // there
	path string // on this machine; "" for a folder
	mode int64
}

// Collect finds what is in some files and folders. A path below the working directory keeps its
// place there; any other goes by its last name. Links are followed, and git's folders left out.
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
				return nil, fmt.Errorf("%q: want a file or folder that has a name", p)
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

// collect adds a file, or a folder with all in it. above is the folders that it is in.
func collect(all map[string]File, name, file string, above []fs.FileInfo) error {
	info, err := os.Stat(file)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%s: no such file or folder", file)
	case err != nil:
		return err
	case strings.HasPrefix(path.Base(name), ".wh."):
		return fmt.Errorf("%s: in an image such a name deletes a file: rename it", file)
	case info.Mode().IsRegular() && info.Mode()&0o100 != 0:
		return place(all, File{name, file, 0o755}, file)
	case info.Mode().IsRegular():
		return place(all, File{name, file, 0o644}, file)
	case !info.IsDir():
		return fmt.Errorf("%s: is neither a file nor a folder: move it away", file)
	case slices.ContainsFunc(above, func(a fs.FileInfo) bool { return os.SameFile(a, info) }):
		return fmt.Errorf("%s: is a link to a folder that it is in: remove it", file)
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

// place adds f, which comes from a path of this machine, unless another has its name.
func place(all map[string]File, f File, from string) error {
	if other, taken := all[f.name]; taken && other != f {
		return fmt.Errorf("%s: another file would be /%s/%s in the image too: rename one", from, workPath, f.name)
	}
	all[f.name] = f
	return nil
}

// workFiles is the working directory. Folders come before what is in them, as Collect has sorted them.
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

package images

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// suffixes are those of image files, in lower case.
var suffixes = []string{".png", ".jpg", ".jpeg", ".jpe", ".jfif", ".gif", ".webp", ".bmp", ".tif", ".tiff"}

// listing sorts the files below a folder into images and others.
type listing struct {
	images, skipped []string
}

// walk adds the files in a folder and its subfolders, in the order of their names. It follows symbolic links,
// except those that lead back to one of the folders above.
func (l *listing) walk(path string, above []os.FileInfo) error {
	info, err := os.Stat(path)
	if err != nil {
		return fmt.Errorf("data folder %s: %w", path, bare(err))
	}
	if slices.ContainsFunc(above, func(a os.FileInfo) bool { return os.SameFile(a, info) }) {
		return nil
	}
	entries, err := list(path)
	if err != nil {
		return err
	}
	for _, e := range entries {
		switch file := filepath.Join(path, e.name); {
		case e.folder:
			if err := l.walk(file, append(above, info)); err != nil {
				return err
			}
		case slices.Contains(suffixes, strings.ToLower(filepath.Ext(file))):
			l.images = append(l.images, file)
		default:
			l.skipped = append(l.skipped, file)
		}
	}
	return nil
}

// warning counts the skipped files in one line, and names the first few.
func (l *listing) warning(root string) string {
	const few = 3
	var names []string
	for _, file := range l.skipped[:min(len(l.skipped), few)] {
		name, _ := filepath.Rel(root, file) // it is below root
		names = append(names, fmt.Sprintf("%q", name))
	}
	if len(l.skipped) > few {
		names = append(names, "…")
	}
	return fmt.Sprintf("warning: data folder %s: skipped %d of %d files (%s): an image must be in a class's folder and end in %s",
		root, len(l.skipped), len(l.skipped)+len(l.images), strings.Join(names, ", "), strings.Join(suffixes, " "))
}

// entry is a file or a folder, or a symbolic link to one.
type entry struct {
	name   string
	folder bool
}

// list returns a folder's entries in the order of their names, without litter.
func list(path string) (entries []entry, err error) {
	all, err := os.ReadDir(path)
	if err != nil {
		return nil, fmt.Errorf("data folder %s: %w", path, bare(err))
	}
	for _, e := range all {
		if litter(e.Name()) {
			continue
		}
		folder := e.IsDir()
		if e.Type()&os.ModeSymlink != 0 {
			target, err := os.Stat(filepath.Join(path, e.Name()))
			folder = err == nil && target.IsDir()
		}
		entries = append(entries, entry{e.Name(), folder})
	}
	return entries, nil
}

// litter reports whether a name is one that systems leave beside images: macOS puts ._cat.png beside cat.png,
// and __MACOSX into archives.
func litter(name string) bool {
	return strings.HasPrefix(name, ".") || slices.Contains([]string{"__MACOSX", "@eaDir", "Thumbs.db", "desktop.ini"}, name)
}

// bare is err without a path, which stands before it.
func bare(err error) error {
	if p, ok := errors.AsType[*os.PathError](err); ok {
		return p.Err
	}
	return err
}

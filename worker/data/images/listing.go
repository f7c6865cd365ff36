package images

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// suffixes lists the extensions of image files, in lower case.
var suffixes = []string{".png", ".jpg", ".jpeg", ".jpe", ".jfif", ".gif", ".webp", ".bmp", ".tif", ".tiff"}

// listing sorts the files below a directory into images and skipped files.
type listing struct {
	images, skipped []string
}

// walk adds the files in a directory and its subdirectories, sorted by name. It follows symbolic links, except
// links to an ancestor directory.
func (l *listing) walk(path string, above []os.FileInfo) error {
	info, err := os.Stat(path)
	if err != nil {
		return fmt.Errorf("data directory %s: %w", path, withoutPath(err))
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

// warning returns a one-line warning that counts the skipped files under root and names the first few.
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
	return fmt.Sprintf("warning: data directory %s: skipped %d of %d files (%s): an image must be in a class directory and end in %s",
		root, len(l.skipped), len(l.skipped)+len(l.images), strings.Join(names, ", "), strings.Join(suffixes, " "))
}

// entry is a file or a directory, or a symbolic link to one.
type entry struct {
	name   string
	folder bool
}

// list returns a directory's entries sorted by name, without hidden and system files.
func list(path string) (entries []entry, err error) {
	all, err := os.ReadDir(path)
	if err != nil {
		return nil, fmt.Errorf("data directory %s: %w", path, withoutPath(err))
	}
	for _, e := range all {
		if isSystemFile(e.Name()) {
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

// isSystemFile reports whether name is a hidden or system file. For example, macOS puts ._cat.png next to cat.png,
// and adds __MACOSX to archives.
func isSystemFile(name string) bool {
	return strings.HasPrefix(name, ".") || slices.Contains([]string{"__MACOSX", "@eaDir", "Thumbs.db", "desktop.ini"}, name)
}

// withoutPath removes the path from err, because the caller already prints it.
func withoutPath(err error) error {
	if p, ok := errors.AsType[*os.PathError](err); ok {
		return p.Err
	}
	return err
}

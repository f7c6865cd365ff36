// Package tablefile finds, opens and splits the files of a table, for training and for prediction.
//
// List expands files, directories and glob patterns, and reads Hive partitions from their paths. Open detects a
// file's format. Its Reader decompresses gzip, converts workbooks, and returns the header and the rows. Package
// text parses the cells.
package tablefile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/storage/mirror"
)

// A File is one input file of a table, as found by List.
type File struct {
	Name      string // as given by the user
	Path      string // on this host
	Sheet     string // the sheet to read from a workbook, as in book.xlsx#Sheet2
	Partition []Key

	Info fs.FileInfo
}

// An Error records the failure to list one file or directory.
type Error struct {
	Name string
	Err  error
}

// Error returns the message, prefixed with the file name.
func (e *Error) Error() string { return e.Name + ": " + e.Err.Error() }

// Unwrap returns the underlying error.
func (e *Error) Unwrap() error { return e.Err }

// List expands paths, which may be files, directories, glob patterns or object store URLs. It downloads remote
// files. skipped lists the files in directories that do not look like tables. Errors are of type *Error.
func List(paths ...string) (files []File, skipped []string, err error) {
	var roots []string
	for _, name := range paths {
		if len(paths) > 1 && slices.Contains(summaries, filepath.Base(name)) { // a shell has expanded folder/*
			continue
		}
		whole, sheet := CutSheet(name)
		var l listing
		local, err := mirror.Local(whole)
		if err == nil {
			err = l.expand(local)
		}
		if p, ok := errors.AsType[*fs.PathError](err); ok && p.Path == local {
			err = p.Err
		}
		if err != nil {
			return nil, nil, &Error{whole, err}
		}
		for _, f := range l.files {
			f.Name, f.Sheet = f.Path, sheet
			if rest, below := strings.CutPrefix(f.Path, local); below && local != whole {
				f.Name = strings.TrimSuffix(whole, "/") + rest
			}
			if !f.Info.Mode().IsRegular() {
				return nil, nil, &Error{f.Name, errors.New("is a pipe or a device, which can be read only once: save the rows in a file")}
			}
			files = append(files, f)
		}
		roots, skipped = append(roots, rootOf(local)), append(skipped, l.skipped...)
	}
	if len(files) == 0 {
		return nil, nil, &Error{strings.Join(paths, ", "), errors.New("is not a table: name a file with rows")}
	}
	partition(files, roots)
	return files, skipped, nil
}

// Skipped returns a message that tells the user which files [List] ignored because their extensions are not those
// of a table format. names must not be empty.
func Skipped(names []string) string {
	if len(names) == 1 {
		return fmt.Sprintf("%q is left out, because its extension is not a table's", names[0])
	}
	return fmt.Sprintf("%q and %d more files are left out, because their extensions are not a table's", names[0], len(names)-1)
}

// CutSheet splits book.xlsx#Sheet2 into the file and the sheet. Other paths have no sheet.
func CutSheet(path string) (file, sheet string) {
	for at := range len(path) {
		if path[at] == '#' && slices.Contains([]string{".xlsx", ".xlsm"}, extension(path[:at])) {
			if _, err := os.Stat(path); err != nil {
				return path[:at], path[at+1:]
			}
		}
	}
	return path, ""
}

// summaries lists the names of the metadata files that Spark and Arrow write next to a table's data files.
var summaries = []string{"_SUCCESS", "_metadata", "_common_metadata"}

type listing struct {
	files   []File
	skipped []string
}

// expand adds to the listing the file at path, the files that path matches as a glob pattern, or the table files
// under it if it is a directory. They are sorted by name.
func (l *listing) expand(path string) error {
	info, err := os.Stat(path)
	switch {
	case err == nil && info.IsDir():
		return l.folder(path, info)
	case err == nil:
		l.files = append(l.files, File{Path: path, Info: info})
		return nil
	}
	matches, _ := filepath.Glob(path) // a malformed pattern matches nothing
	if slices.Contains(matches, path) {
		return err
	}
	root := rootOf(path)
	for _, match := range matches {
		if below, _ := filepath.Rel(root, match); slices.ContainsFunc(strings.Split(below, "/"), hidden) {
			continue
		}
		if err := l.expand(match); err != nil {
			return err
		}
	}
	if l.files == nil {
		return err
	}
	return nil
}

// folder adds the table files under a directory. It prefers files with the extension of a table format. It falls
// back on names such as part-00000 or *.txt only if there are none, because notes and settings have such names too.
func (l *listing) folder(path string, info fs.FileInfo) error {
	all, err := walk(path, []fs.FileInfo{info})
	if err != nil {
		return err
	}
	for _, isTable := range []func(File) bool{
		func(f File) bool { return Named(f.Path) },
		func(f File) bool { return partName(filepath.Base(f.Path)) },
		func(f File) bool {
			return slices.Contains([]string{".txt", ".json", ".dat", ".data"}, extension(f.Path))
		},
	} {
		if !slices.ContainsFunc(all, isTable) {
			continue
		}
		for _, f := range all {
			if isTable(f) {
				l.files = append(l.files, f)
			} else {
				l.skipped = append(l.skipped, f.Path)
			}
		}
		return nil
	}
	return errors.New("is a directory without a file that ends in .csv, .tsv, .jsonl, .parquet, .xlsx, .svm, .npy or .txt: name the files")
}

// walk returns all files under a directory, recursively, except hidden ones. The second argument lists the
// directories that are being visited. walk follows symbolic links unless they point to one of those, which would
// form a cycle.
func walk(folder string, above []fs.FileInfo) (files []File, err error) {
	entries, err := os.ReadDir(folder)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		if e.Name() == "_delta_log" || e.Name() == ".hoodie" {
			return nil, fmt.Errorf("has %s, so its files may hold rows that were deleted or replaced: export the table as plain Parquet", e.Name())
		}
		if output, unfinished := strings.CutSuffix(e.Name(), ".parts"); hidden(e.Name()) || unfinished && Named(output) { // of gorun predict
			continue
		}
		path := filepath.Join(folder, e.Name())
		info, err := os.Stat(path)
		switch {
		case err != nil && Named(path):
			return nil, err
		case err != nil:
		case !info.IsDir():
			files = append(files, File{Path: path, Info: info})
		case !slices.ContainsFunc(above, func(a fs.FileInfo) bool { return os.SameFile(a, info) }):
			more, err := walk(path, append(above, info))
			if err != nil {
				return nil, err
			}
			files = append(files, more...)
		}
	}
	return files, nil
}

// hidden reports whether a file name belongs to a hidden, metadata or lock file instead of data, such as _SUCCESS
// or Excel's ~$book.xlsx.
func hidden(name string) bool {
	return strings.HasPrefix(name, ".") || strings.HasPrefix(name, "~$") || strings.HasPrefix(name, "_") && !strings.Contains(name, "=")
}

// partName reports whether a file name is one that Spark or Hive gives to an output shard, such as part-00000 or
// 000000_0.
func partName(name string) bool {
	return strings.HasPrefix(name, "part-") || strings.Contains(name, "_") && strings.Trim(strings.TrimSuffix(name, ".gz"), "0123456789_") == ""
}

// rootOf returns the deepest existing directory in path: a directory itself, the parent of a file, or the directory
// above a glob pattern's first wildcard.
func rootOf(path string) string {
	for path = filepath.Clean(path); path != filepath.Dir(path); path = filepath.Dir(path) {
		if info, err := os.Stat(path); err == nil && info.IsDir() {
			break
		}
	}
	return path
}

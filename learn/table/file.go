package table

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/gorun-ml/gorun/internal/mirror"
)

type format string

const (
	formatCSV     format = "CSV"
	formatParquet format = "Parquet"
	formatLibsvm  format = "libsvm"
	formatNPY     format = "NPY"
)

func (f format) text() bool { return f == formatCSV || f == formatLibsvm }

// file is one of a table's.
type file struct {
	name  string // as the user knows it
	path  string // on this host; of its copy in plain UTF-8, once there is one
	size  int64
	stamp string // differs where the file is another one, or may have changed

	once sync.Once
	header
	err error
}

// header is what the beginning of a file says.
type header struct {
	format format
	names  []string // of its columns; a list of numbers has one for each
	kinds  []Kind   // of those, where the file says so

	rows int // where the file says so

	// Of texts.
	start   int64 // where the first row begins
	line    int   // its number
	comma   rune
	loose   bool
	grouped bool // rows have a qid
}

// fail names the file in an error.
func (f *file) fail(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("data file %s: %w", f.name, cause(err))
}

// extensions are those of the files in a folder that belong to its table, with or without .gz.
var extensions = []string{".csv", ".tsv", ".parquet", ".pq", ".svm", ".libsvm", ".svmlight", ".npy"}

// list finds the files that paths mean. It fetches those of stores.
func list(paths []string) (files []*file, err error) {
	if len(paths) == 0 {
		return nil, errors.New("a table needs a file: name one")
	}
	for _, name := range paths {
		local, err := mirror.Local(name)
		var found []string
		if err == nil {
			found, err = expand(local)
		}
		if err != nil {
			return nil, (&file{name: name}).fail(err)
		}
		for _, path := range found {
			f := &file{name: path, path: path}
			if rest, below := strings.CutPrefix(path, local); below && local != name {
				f.name = strings.TrimSuffix(name, "/") + rest
			}
			info, err := os.Stat(path)
			if err == nil && !info.Mode().IsRegular() {
				err = errors.New("is a pipe or a device, of which ranks can't read parts: save the rows in a file")
			}
			if err != nil {
				return nil, f.fail(err)
			}
			whole, _ := filepath.Abs(path)
			f.size, f.stamp = info.Size(), fmt.Sprint(whole, info.Size(), info.ModTime().UnixNano())
			files = append(files, f)
		}
	}
	return files, nil
}

// expand is a file, those that a pattern matches, or those below a folder, in the order of their names.
func expand(path string) (found []string, err error) {
	info, err := os.Stat(path)
	if err == nil && !info.IsDir() {
		return []string{path}, nil
	}
	if err != nil {
		matches, _ := filepath.Glob(path)
		if len(matches) == 0 || slices.Contains(matches, path) {
			return nil, err
		}
		for _, match := range matches {
			if aside(filepath.Base(match)) {
				continue
			}
			more, err := expand(match)
			if err != nil {
				return nil, err
			}
			found = append(found, more...)
		}
		if found == nil {
			return nil, fs.ErrNotExist
		}
		return found, nil
	}
	var parts []string // as Hadoop and Spark call files without an extension
	root := strings.TrimSuffix(path, string(filepath.Separator)) + string(filepath.Separator)
	err = filepath.WalkDir(root, func(at string, d fs.DirEntry, err error) error {
		switch {
		case err != nil || at == root:
			return err
		case d.IsDir() && (d.Name() == "_delta_log" || d.Name() == ".hoodie"):
			return fmt.Errorf("has %s, so its files may hold rows that were deleted or replaced: export the table as plain Parquet", d.Name())
		case d.IsDir() && aside(d.Name()):
			return fs.SkipDir
		case d.IsDir() || aside(d.Name()):
		case slices.Contains(extensions, extension(at)):
			found = append(found, at)
		case strings.HasPrefix(d.Name(), "part-"):
			parts = append(parts, at)
		}
		return nil
	})
	if found == nil {
		found = parts
	}
	if err == nil && found == nil {
		err = fmt.Errorf("is a folder without a file that ends in %s: name the files", strings.Join(extensions, ", "))
	}
	return found, err
}

// aside says whether a name is that of a writer's own notes, such as _SUCCESS.
func aside(name string) bool { return name[0] == '.' || name[0] == '_' }

func extension(path string) string {
	return filepath.Ext(strings.TrimSuffix(strings.ToLower(path), ".gz"))
}

// read reads the bytes that the file has of a range, into buffer's memory if that is enough.
func (f *file) read(buffer []byte, at, length int64) ([]byte, error) {
	in, err := os.Open(f.path)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	length = max(min(length, f.size-at), 0)
	buffer = slices.Grow(buffer[:0], int(length))[:length]
	n, err := in.ReadAt(buffer, at)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return buffer[:n], err
}

// headBytes is as much of a file as tells its format.
const headBytes = 128 << 10

// binaryFormat is the format that a file's first bytes name; "" for a text.
func binaryFormat(head []byte, name string) (format, error) {
	has := func(magic string) bool { return bytes.HasPrefix(head, []byte(magic)) }
	switch e := extension(name); {
	case has("PAR1\x15"), e == ".parquet" && len(head) > 0 && !has(gzipMagic):
		return formatParquet, nil
	case has("\x93NUMPY"), e == ".npy" && !has(gzipMagic):
		return formatNPY, nil
	case has("PK\x03\x04"), has("\xd0\xcf\x11\xe0"), has("\x28\xb5\x2f\xfd"), has("\xfd7zXZ"), has("BZh9"), has("ARROW1"),
		e == ".json", e == ".jsonl", e == ".ndjson":
		return "", errNoTable
	}
	return "", nil
}

var errNoTable = errors.New("is no CSV, Parquet, libsvm or NPY: unpack it, or save it as one of those")

// describe reads the header, once.
func (f *file) describe(o *Options) error {
	f.once.Do(func() {
		head, err := f.read(nil, 0, headBytes)
		if err == nil {
			f.format, err = binaryFormat(head, f.name)
		}
		switch {
		case err != nil:
		case f.format == formatParquet:
			err = f.describeParquet()
		case f.format == formatNPY:
			err = f.describeNPY()
		case bytes.IndexByte(bytes.TrimRight(head[:min(len(head), 1024)], "\x00"), 0) >= 0:
			err = errNoTable
		case isLibsvm(head, f.name):
			f.format = formatLibsvm
			err = f.describeLibsvm(head)
		default:
			f.format = formatCSV
			err = f.describeCSV(head, o)
		}
		f.err = f.fail(err)
	})
	return f.err
}

package kept

import (
	"errors"
	"fmt"
	"hash/maphash"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/sys/atomicfile"
)

// The subdirectories of each model's directory in the prediction log. The package comment describes their contents.
const (
	rowsFolder     = "rows"
	labelledFolder = "labelled"
	labelsFolder   = "labels"
)

const (
	stamp      = "20060102T150405.000Z" // file name prefix: the time of the file's oldest row
	tempPrefix = ".draft-"              // directory readers skip names that begin with a dot
	blockBytes = 4096
	rowBytes   = 64 // memory per row in the ID index
)

// charge returns how many bytes of the prediction log's size limit a file uses, given its size and row count. It
// includes the memory for the file's rows in the ID index, so that the limit also bounds memory.
func charge(bytes int64, rows int) int64 { return max(bytes, blockBytes) + int64(rows)*rowBytes }

// A folder tracks the files in the prediction log's directory and indexes their rows by ID. Other servers may add
// and remove files concurrently.
type folder struct {
	dir   string
	say   func(string)
	seed  maphash.Seed
	files map[file]*entry
	index map[uint64]place // by key
}

// A file names an item of the prediction log: either a file of logged rows, or a pair of files that hold labeled
// rows and their labels.
type file struct{ model, kind, name string }

type entry struct {
	file
	oldest time.Time
	bytes  int64
	keys   []uint64 // index keys; only for a rows file
}

type place struct {
	in       *entry
	row      int32
	labelled bool
}

func openFolder(dir string, say func(string)) (*folder, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	probe, err := os.CreateTemp(dir, tempPrefix)
	if err != nil {
		return nil, fmt.Errorf("cannot write to %s: %w", dir, errors.Unwrap(err))
	}
	f := &folder{dir: dir, say: say, seed: maphash.MakeSeed(), files: make(map[file]*entry), index: make(map[uint64]place)}
	return f, errors.Join(probe.Close(), os.Remove(probe.Name()))
}

func (f *folder) key(model, id string) uint64 {
	return maphash.Comparable(f.seed, [2]string{model, id})
}

func (f *folder) path(of file) string { return filepath.Join(f.dir, of.model, of.kind, of.name) }

func (of file) labelled() file { return file{of.model, labelledFolder, of.name} }

func newFile(model, kind string, oldest time.Time) file {
	return file{model, kind, fmt.Sprintf("%s-%016x.parquet", oldest.UTC().Format(stamp), rand.Uint64())}
}

// put atomically writes a file that only its owner can read.
func (f *folder) put(of file, content []byte) error {
	path := f.path(of)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return atomicfile.WriteBytes(path, atomicfile.Options{Perm: 0o600, TempPrefix: tempPrefix}, content)
}

func (f *folder) addRows(model string, oldest time.Time, content []byte, ids []string) error {
	e := &entry{file: newFile(model, rowsFolder, oldest), oldest: oldest, bytes: int64(len(content))}
	if err := f.put(e.file, content); err != nil {
		return err
	}
	f.enter(e, ids)
	return nil
}

// addLabels writes a pair of Parquet files, the newly labeled rows and their labels, and marks those rows as
// labeled in the index. All of the rows come from one file of logged rows.
func (f *folder) addLabels(from *entry, labelled, labels []byte, ids []string) error {
	e := &entry{file: newFile(from.model, labelsFolder, from.oldest), oldest: from.oldest, bytes: int64(len(labelled) + len(labels))}
	if err := f.put(e.file, labels); err != nil {
		return err
	}
	if err := f.put(e.labelled(), labelled); err != nil {
		os.Remove(f.path(e.file))
		return err
	}
	f.enter(e, ids)
	return nil
}

// enter adds a prediction log file and the IDs of its rows to the index. If several rows have the same ID, the
// newest wins.
func (f *folder) enter(e *entry, ids []string) {
	f.files[e.file] = e
	for row, id := range ids {
		key := f.key(e.model, id)
		old, known := f.index[key]
		if e.kind == rowsFolder {
			f.index[key], e.keys = place{e, int32(row), old.labelled}, append(e.keys, key)
		} else if known {
			f.index[key] = place{old.in, old.row, true}
		}
	}
	e.bytes = charge(e.bytes, len(e.keys))
}

func (f *folder) forget(e *entry) {
	delete(f.files, e.file)
	for _, key := range e.keys {
		if f.index[key].in == e {
			delete(f.index, key)
		}
	}
}

// scan updates the index with files that other processes have added or removed, including earlier runs of this
// server.
func (f *folder) scan() {
	gone := maps.Clone(f.files)
	models, _ := os.ReadDir(f.dir) // treat an unreadable directory as empty; the next write reports the error
	for _, model := range models {
		for _, kind := range []string{rowsFolder, labelsFolder, labelledFolder} {
			list, _ := os.ReadDir(filepath.Join(f.dir, model.Name(), kind))
			for _, found := range list {
				of := file{model.Name(), kind, found.Name()}
				delete(gone, of)
				if f.files[of] == nil {
					f.discover(of, found)
				}
			}
		}
	}
	for _, e := range gone {
		f.forget(e)
	}
}

// discover adds a file that scan has found in the prediction log's directory to the index. It ignores files that no
// Keeper wrote.
func (f *folder) discover(of file, found fs.DirEntry) {
	if strings.HasPrefix(of.name, tempPrefix) {
		if info, err := found.Info(); err == nil && time.Since(info.ModTime()) > time.Hour {
			os.Remove(f.path(of)) // its writer was killed
		}
		return
	}
	when, _, _ := strings.Cut(of.name, "-")
	oldest, err := time.Parse(stamp, when)
	if err != nil || of.kind == labelledFolder || filepath.Ext(of.name) != ".parquet" {
		return
	}
	e := &entry{file: of, oldest: oldest}
	for _, path := range f.paths(e) {
		if info, err := os.Stat(path); err == nil {
			e.bytes += info.Size()
		}
	}
	ids, err := readIDs(f.path(of))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		f.say(fmt.Sprintf("prediction log: %s: %v; labels cannot be joined with its rows", f.path(of), err))
	}
	f.enter(e, ids)
}

func (f *folder) paths(e *entry) []string {
	if e.kind == labelsFolder {
		return []string{f.path(e.labelled()), f.path(e.file)}
	}
	return []string{f.path(e.file)}
}

// trim removes the prediction log files that are older than the given time, and then the oldest remaining files
// until the total size is within the limit, most. It returns the remaining size in bytes. Labeled rows are more
// valuable, so they are removed for space only while they use more than half of the limit.
func (f *folder) trim(before time.Time, most int64) (total int64) {
	var labelled int64
	expired := false
	for _, e := range f.files {
		total += e.bytes
		expired = expired || e.oldest.Before(before)
		if e.kind == labelsFolder {
			labelled += e.bytes
		}
	}
	if !expired && total <= most {
		return total
	}
	for _, e := range slices.SortedFunc(maps.Values(f.files), func(a, b *entry) int { return a.oldest.Compare(b.oldest) }) {
		if !e.oldest.Before(before) && (total <= most || e.kind == labelsFolder && labelled <= most/2) {
			continue
		}
		for _, path := range f.paths(e) {
			if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
				f.say(fmt.Sprintf("prediction log: %v", err))
			}
		}
		f.forget(e)
		total -= e.bytes
		if e.kind == labelsFolder {
			labelled -= e.bytes
		}
	}
	return total
}

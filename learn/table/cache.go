package table

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/gorun-ml/gorun/internal/sys/atomicfile"
	"github.com/gorun-ml/gorun/internal/sys/disk"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/data/mapped"
)

// cache is the on-disk store for the table rows that the ranks of one job have parsed or computed on this host.
// Each part (a run of blocks that is built as a unit) is one memory-mapped file:
//
//	arrays, each padded to 64 bytes │ their lengths, 8 bytes each │ their number, 8 bytes
//
// A part is created atomically and never changes. The last rank to exit removes the directory. If that rank is
// killed, the next job on the host removes it.
type cache struct {
	dir     string
	release func()
	writers sync.Pool // of *bufio.Writer

	mu     sync.Mutex
	arrays map[string][][]byte // by path
	mapped []*mapped.File
}

// cacheOf returns this process's table cache. The first call opens it, and the session keeps it open.
func cacheOf(s *worker.Session) (*cache, error) {
	held, err := s.Hold("tables", func() (io.Closer, error) {
		job := s.Provenance()
		return openCache(job["job"] + job["run"])
	})
	if err != nil {
		return nil, fmt.Errorf("the cache of tables: %w: set XDG_CACHE_HOME to a writable directory on a disk", err)
	}
	return held.(*cache), nil
}

func openCache(job string) (*cache, error) {
	root, err := cacheRoot()
	if err != nil {
		return nil, err
	}
	// Hosts may share a home directory without sharing its file locks.
	host, _ := os.Hostname()
	prefix := digest(host)[:8] + "-"
	c := &cache{dir: filepath.Join(root, prefix+digest(job)), arrays: map[string][][]byte{}}
	if c.release, err = disk.Use(c.dir); err != nil {
		return nil, err
	}
	entries, _ := os.ReadDir(root)
	for _, e := range entries {
		if dir := filepath.Join(root, e.Name()); strings.HasPrefix(e.Name(), prefix) && dir != c.dir {
			disk.RemoveUnused(dir)
		}
	}
	return c, nil
}

// Close unmaps the cache's files, and removes its directory unless another rank still uses it.
func (c *cache) Close() (err error) {
	for _, f := range c.mapped {
		err = errors.Join(err, f.Close())
	}
	c.release()
	disk.RemoveUnused(c.dir)
	return err
}

func (c *cache) path(id string, part int) string {
	return filepath.Join(c.dir, id+"."+strconv.Itoa(part))
}

// get returns the memory-mapped arrays of one part (a run of blocks) of the table with the given ID. It calls fill
// to build the part if this host has not cached it.
func (c *cache) get(id string, part int, fill func(*tempPart) error) ([][]byte, error) {
	path := c.path(id, part)
	c.mu.Lock()
	arrays, ok := c.arrays[path]
	c.mu.Unlock()
	if ok {
		return arrays, nil
	}
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		d, err := c.write(fill)
		if err != nil {
			return nil, err
		}
		defer d.file.Discard()
		if err := d.file.Commit(path); err != nil {
			return nil, c.failed(err)
		}
	}
	f, err := mapped.Open(path)
	if err != nil {
		return nil, c.failed(err)
	}
	whole := f.Bytes
	if len(whole) < 64<<10 { // mappings per process are limited, and a table may consist of many small files
		whole = slices.Clone(whole)
		f.Close()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mapped = append(c.mapped, f)
	if arrays, ok = unpack(whole); !ok {
		return nil, fmt.Errorf("%s, in the cache of tables, is damaged: start the job again", path)
	}
	c.arrays[path] = arrays
	return arrays, nil
}

// forget releases the mapped pages of the cached table with the given ID, so that they don't count toward this
// process's memory.
func (c *cache) forget(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, f := range c.mapped {
		if strings.HasPrefix(filepath.Base(f.Path), id) {
			f.Forget(0, len(f.Bytes))
		}
	}
}

func (c *cache) failed(err error) error {
	return fmt.Errorf("the cache of tables in %s: %w: free up space, or set XDG_CACHE_HOME to a directory on another disk", c.dir, cause(err))
}

// cause strips the path and system call from err.
func cause(err error) error {
	if p, ok := errors.AsType[*fs.PathError](err); ok {
		return p.Err
	}
	return err
}

// tempPart is a cache file (see cache) that is still under its temporary name, and so is not yet visible to other
// ranks.
type tempPart struct {
	file    *atomicfile.File // sealed once the arrays are written
	lengths []int
	to      *bufio.Writer // keeps its first error
}

func padded(n int) int { return (n + 63) &^ 63 }

// cacheFileOptions returns the options for a file in the cache. The cache does not outlast its job, and may be as large
// as the table, so it is not synced.
func cacheFileOptions() atomicfile.Options {
	return atomicfile.Options{Perm: 0o600, TempPrefix: "draft", Durability: atomicfile.SyncNone}
}

// writeBytes is the size of the buffer for writing a cache file. Large aligned writes let Linux use large pages in its
// page cache, which are cheaper to fill and to map.
const writeBytes = 256 << 10

// write creates a temporary file in the cache directory and calls fill to write its arrays. It leaves no file
// behind on failure.
func (c *cache) write(fill func(*tempPart) error) (*tempPart, error) {
	f, err := atomicfile.Create(c.dir, cacheFileOptions())
	if err != nil {
		return nil, c.failed(err)
	}
	to, ok := c.writers.Get().(*bufio.Writer)
	if !ok {
		to = bufio.NewWriterSize(nil, writeBytes)
	}
	to.Reset(f)
	defer c.writers.Put(to)
	d := &tempPart{file: f, to: to}
	err = fill(d)
	for _, n := range append(d.lengths, len(d.lengths)) {
		d.to.Write(binary.LittleEndian.AppendUint64(d.to.AvailableBuffer(), uint64(n)))
	}
	if failed := cmp.Or(d.to.Flush(), f.Seal()); err == nil && failed != nil {
		err = c.failed(failed)
	}
	d.to = nil
	if err != nil {
		f.Discard()
		return nil, err
	}
	return d, nil
}

// add appends arrays to the temporary file, each padded to 64 bytes. It does not retain them.
func (d *tempPart) add(arrays [][]byte) {
	var zeros [64]byte
	for _, a := range arrays {
		d.lengths = append(d.lengths, len(a))
		d.to.Write(a)
		d.to.Write(zeros[:padded(len(a))-len(a)])
	}
}

// revise calls f to modify each block in the temporary file, and writes the changes back. The first argument
// selects the fields to load: a slice field is filled in for f only if it is non-empty in that argument.
func (d *tempPart) revise(which Block, f func(Block)) error {
	file, err := os.OpenFile(d.file.Name(), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	wanted, arrays := which.arrays(), make([][]byte, blockArrays)
	var places [blockArrays]int64
	at := 0
	for k, n := range d.lengths {
		i := k % blockArrays
		places[i], at = int64(at), at+padded(n)
		if len(wanted[i]) > 0 && err == nil {
			arrays[i] = slices.Grow(arrays[i][:0], padded(n))[:n]
			_, err = file.ReadAt(arrays[i], places[i])
		}
		if i == blockArrays-1 && err == nil {
			f(blockOf(arrays))
			for i := 0; i < blockArrays && err == nil; i++ {
				_, err = file.WriteAt(arrays[i], places[i])
			}
		}
	}
	return cmp.Or(err, file.Close())
}

// unpack splits the content of a cache file into its arrays, without copying. ok is false if the file is malformed.
func unpack(file []byte) (arrays [][]byte, ok bool) {
	if len(file) < 8 {
		return nil, false
	}
	count := binary.LittleEndian.Uint64(file[len(file)-8:])
	if count >= uint64(len(file)/8) {
		return nil, false
	}
	end := len(file) - 8 - 8*int(count)
	rest := file[:end]
	for i := range int(count) {
		n := binary.LittleEndian.Uint64(file[end+8*i:])
		if n > uint64(len(rest)) || padded(int(n)) > len(rest) {
			return nil, false
		}
		arrays, rest = append(arrays, rest[:n:n]), rest[padded(int(n)):]
	}
	return arrays, len(rest) == 0
}

// Package mapped (implementation detail) memory-maps data files, so that the ranks of a host share one copy in the page
// cache.
package mapped

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"unsafe"

	"github.com/gorun-ml/gorun/internal/storage/mirror"
)

// A File is a read-only mapping of a file. Bytes is valid until Close. Datasets never close their files.
type File struct {
	Path  string
	Bytes []byte
	unmap func([]byte) error
}

// Open maps a file, or reads it into memory on platforms without mmap. An object in an object store is downloaded
// first. Errors include the file name.
func Open(path string) (*File, error) {
	f := &File{Path: path}
	local, err := mirror.Local(path)
	if err == nil {
		f.Bytes, f.unmap, err = load(local)
	}
	if err != nil {
		var p *os.PathError
		if errors.As(err, &p) {
			err = p.Err
		}
		return nil, fmt.Errorf("data file %s: %w", path, err)
	}
	return f, nil
}

// Fail closes the file and returns err prefixed with the file name.
func (f *File) Fail(err error) error {
	return errors.Join(fmt.Errorf("data file %s: %w", f.Path, err), f.Close())
}

// Close unmaps the file. Bytes must not be read afterwards.
func (f *File) Close() error {
	if f.unmap == nil {
		return nil
	}
	bytes, unmap := f.Bytes, f.unmap
	f.Bytes, f.unmap = nil, nil
	return unmap(bytes)
}

// Guard converts a memory fault in the mapping into an error. Such a fault occurs if the disk fails, or if the file
// was truncated after it was mapped. Use it as follows:
//
//	defer f.Guard(debug.SetPanicOnFault(true), &err)
func (f *File) Guard(was bool, err *error) {
	debug.SetPanicOnFault(was)
	p := recover()
	if p == nil {
		return
	}
	fault, ok := p.(interface {
		runtime.Error
		Addr() uintptr
	})
	if !ok || !f.holds(fault.Addr()) {
		panic(p)
	}
	*err = fmt.Errorf("data file %s: byte %d is no longer readable: the file was truncated while in use, or the disk failed",
		f.Path, fault.Addr()-f.base())
}

// Forget releases the pages of Bytes[begin:end] from this process's resident memory. They are mapped again when
// they are next read.
func (f *File) Forget(begin, end int) { forget(f.Bytes[begin:end]) }

func (f *File) base() uintptr { return uintptr(unsafe.Pointer(unsafe.SliceData(f.Bytes))) }

func (f *File) holds(at uintptr) bool {
	return at >= f.base() && at-f.base() < uintptr(len(f.Bytes))
}

// Package mapped reads files where they lie: in the page cache, which the ranks of a host share,
// without a copy for each.
package mapped

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"unsafe"

	"github.com/gorun-ml/gorun/internal/mirror"
)

// File is a file's bytes, for reading only. They stay mapped until Close; a data set never
// closes its files.
type File struct {
	Path  string
	Bytes []byte
	unmap func([]byte) error
}

// Open maps a file, or reads it where files can't be mapped. An object of a store is fetched
// first. Its error names the file.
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

// Fail is err with the file's name before it, and the file is closed.
func (f *File) Fail(err error) error {
	return errors.Join(fmt.Errorf("data file %s: %w", f.Path, err), f.Close())
}

// Close gives the bytes back. Nothing may read them any more.
func (f *File) Close() error {
	if f.unmap == nil {
		return nil
	}
	bytes, unmap := f.Bytes, f.unmap
	f.Bytes, f.unmap = nil, nil
	return unmap(bytes)
}

// Guard makes an error of the fault that reading a file's bytes ends in where the disk fails,
// or where the file has been cut off since it was mapped:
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
	*err = fmt.Errorf("data file %s: byte %d can't be read any more: the file was cut off while it was in use, or its disk fails", f.Path, fault.Addr()-f.base())
}

// Forget has the bytes from begin to end no longer count as this process's memory, until they are read again.
func (f *File) Forget(begin, end int) { forget(f.Bytes[begin:end]) }

func (f *File) base() uintptr { return uintptr(unsafe.Pointer(unsafe.SliceData(f.Bytes))) }

func (f *File) holds(at uintptr) bool {
	return at >= f.base() && at-f.base() < uintptr(len(f.Bytes))
}

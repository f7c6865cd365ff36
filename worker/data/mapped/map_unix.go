//go:build unix

package mapped

import (
	"errors"
	"fmt"
	"math"
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

func load(path string) (bytes []byte, unmap func([]byte) error, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, nil, err
	}
	switch size := info.Size(); {
	case !info.Mode().IsRegular():
		return nil, nil, errors.New("is not a regular file")
	case size == 0: // can't be mapped
		return nil, nil, nil
	case size > math.MaxInt:
		return nil, nil, fmt.Errorf("has %d bytes, more than this CPU can address", size)
	default:
		bytes, err = syscall.Mmap(int(f.Fd()), 0, int(size), syscall.PROT_READ, syscall.MAP_SHARED)
		return bytes, syscall.Munmap, os.NewSyscallError("mmap", err)
	}
}

func forget(part []byte) {
	page := uintptr(os.Getpagesize())
	part = part[min(uintptr(len(part)), -uintptr(unsafe.Pointer(unsafe.SliceData(part)))&(page-1)):]
	if part = part[:uintptr(len(part))&^(page-1)]; len(part) > 0 {
		_ = unix.Madvise(part, unix.MADV_DONTNEED) // on failure the pages just stay resident
	}
}

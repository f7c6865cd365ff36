package shardstore

import (
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// discard returns the pages that are entirely inside p to the OS. They are zero when next accessed.
func discard(p []byte) {
	page := uintptr(os.Getpagesize())
	p = p[min(uintptr(len(p)), -uintptr(unsafe.Pointer(unsafe.SliceData(p)))&(page-1)):]
	if p = p[:uintptr(len(p))&^(page-1)]; len(p) > 0 {
		_ = unix.Madvise(p, unix.MADV_DONTNEED) // on failure the pages stay resident, as locked pages do
	}
}

package worker

import (
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// discard gives the system the pages that lie within p. They come back as zeros when they are written to.
func discard(p []byte) {
	page := uintptr(os.Getpagesize())
	p = p[min(uintptr(len(p)), -uintptr(unsafe.Pointer(unsafe.SliceData(p)))&(page-1)):]
	if p = p[:uintptr(len(p))&^(page-1)]; len(p) > 0 {
		_ = unix.Madvise(p, unix.MADV_DONTNEED) // or they stay, as locked ones do
	}
}

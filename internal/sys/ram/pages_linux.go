package ram

import (
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// UseHugePages asks Linux to back memory with 2 MiB huge pages. With small pages, matrix multiplications and
// large all-reduces touch more pages than the TLB holds. Call it before the memory is first written.
func UseHugePages[T any](memory []T) { advise(memory, unix.MADV_HUGEPAGE) }

// Discard returns the pages of memory that is no longer needed to the system, ahead of the garbage collector. The
// contents become undefined.
func Discard(memory []byte) { advise(memory, unix.MADV_DONTNEED) }

// advise applies madvise to the whole pages within memory.
func advise[T any](memory []T, advice int) {
	p := unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(memory))), int(unsafe.Sizeof(memory[0]))*len(memory))
	page := uintptr(os.Getpagesize())
	p = p[min(uintptr(len(p)), -uintptr(unsafe.Pointer(unsafe.SliceData(p)))&(page-1)):]
	if p = p[:uintptr(len(p))&^(page-1)]; len(p) > 0 {
		_ = unix.Madvise(p, advice) // on failure, the memory stays as it is
	}
}

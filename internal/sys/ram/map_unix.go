//go:build unix

package ram

import "golang.org/x/sys/unix"

// mapMemory allocates memory outside the Go heap. Unlike the heap, it can fail without ending the process, and
// Unmap returns both its pages and its address space at once.
func mapMemory(bytes int) ([]byte, error) {
	return unix.Mmap(-1, 0, bytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
}

// Unmap frees memory from [Map].
func Unmap(memory []byte) { _ = unix.Munmap(memory) } // fails only if memory is empty

package gradsync

import (
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	minPrefault = 4 << 20 // smaller buffers are not worth prefaulting
	maxPrefault = 8 << 20 // bytes per madvise call, because the call blocks new mappings
)

// Prefault faults in the pages of the given buffers, which would otherwise happen one by one on first write. For a
// replacement rank that is a large part of recovery time, and it can overlap with joining. The contents are
// preserved, and may be modified concurrently.
func Prefault(pieces [][]byte, stop <-chan struct{}) {
	for _, p := range pieces {
		if len(p) < minPrefault {
			continue
		}
		page := uintptr(os.Getpagesize())
		p = p[-uintptr(unsafe.Pointer(&p[0]))&(page-1):]
		p = p[:uintptr(len(p))&^(page-1)]
		_ = unix.Madvise(p, unix.MADV_HUGEPAGE) // on failure, small pages are used
		for len(p) > 0 {
			select {
			case <-stop:
				return
			default:
			}
			n := min(len(p), maxPrefault)
			if unix.Madvise(p[:n], unix.MADV_POPULATE_WRITE) != nil {
				return // requires Linux 5.14
			}
			touch(p[:n], int(page))
			p = p[n:]
		}
	}
}

// touch reads from each page, because a hypervisor may take its own fault on first use.
//
//go:norace
//go:noinline
func touch(p []byte, page int) (sum byte) { // returning the sum without inlining keeps the reads
	for i := 0; i < len(p); i += page {
		sum += p[i]
	}
	return sum
}

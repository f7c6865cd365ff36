package transport

import "golang.org/x/sys/unix"

// hugePage is the size of a transparent huge page.
const hugePage = 2 << 20

// useHugePages asks Linux to back p, which is page-aligned, with huge pages. Sending and reducing a large vector
// then causes fewer TLB misses.
func useHugePages(p []byte) {
	if len(p) >= hugePage {
		_ = unix.Madvise(p, unix.MADV_HUGEPAGE) // on failure, the memory keeps small pages
	}
}

//go:build unix

package weights

import "golang.org/x/sys/unix"

// allocate returns n bytes of page-aligned memory outside the Go heap, which the caller must free.
func allocate(n int) ([]byte, error) {
	if n == 0 { // can't be mapped
		return nil, nil
	}
	return unix.Mmap(-1, 0, n, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
}

func free(data []byte) {
	_ = unix.Munmap(data) // fails only if data is empty
}

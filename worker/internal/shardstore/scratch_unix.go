//go:build unix

package shardstore

import (
	"os"
	"syscall"
)

// mapScratch creates and maps an unlinked file of the given size. It returns nil on failure.
func mapScratch(dir string, bytes int) (*os.File, []byte) {
	f, err := os.CreateTemp(dir, "gorun-model-")
	if err != nil {
		return nil, nil
	}
	if os.Remove(f.Name()) == nil && f.Truncate(int64(bytes)) == nil {
		if memory, err := syscall.Mmap(int(f.Fd()), 0, bytes, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED); err == nil {
			return f, memory
		}
	}
	f.Close() // nothing was written
	return nil, nil
}

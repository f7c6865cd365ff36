package ram

import "golang.org/x/sys/unix"

// hostFree returns the size of the host's memory, or 0 if unknown. macOS compresses and swaps other programs' memory
// to make room.
func hostFree() uint64 {
	bytes, _ := unix.SysctlUint64("hw.memsize")
	return bytes
}

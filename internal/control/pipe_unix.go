//go:build unix

package control

import (
	"fmt"
	"syscall"
)

// PipeID returns the device and inode of the pipe that a descriptor refers to, or "" if it is not a pipe.
func PipeID(fd int) string {
	var st syscall.Stat_t
	if syscall.Fstat(fd, &st) != nil || st.Mode&syscall.S_IFMT != syscall.S_IFIFO {
		return ""
	}
	return fmt.Sprintf("%d:%d", st.Dev, st.Ino)
}

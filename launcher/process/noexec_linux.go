package process

import "golang.org/x/sys/unix"

// MountedNoexec reports whether path is on a file system that is mounted noexec.
func MountedNoexec(path string) bool {
	var st unix.Statfs_t
	return unix.Statfs(path, &st) == nil && st.Flags&unix.ST_NOEXEC != 0
}

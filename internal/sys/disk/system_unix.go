//go:build linux || darwin || freebsd

package disk

import (
	"os"
	"syscall"
)

func tryLock(f *os.File) bool {
	err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	return err != syscall.EWOULDBLOCK && err != syscall.EINTR
}

func lockShared(f *os.File) {
	for syscall.Flock(int(f.Fd()), syscall.LOCK_SH) == syscall.EINTR {
	}
}

// unused tries to lock f exclusively, and reports whether that succeeded, which means that no other process holds a
// lock on it. Unlike tryLock, it returns false on a file system without locks.
func unused(f *os.File) bool {
	return syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) == nil
}

func free(dir string) (bytes int64, known bool) {
	var s syscall.Statfs_t
	// Some network file systems report no blocks at all.
	if syscall.Statfs(dir, &s) != nil || s.Blocks == 0 {
		return 0, false
	}
	bytes = int64(s.Bavail) * int64(s.Bsize)
	return bytes, bytes >= 0
}

func own(info os.FileInfo) bool {
	s, ok := info.Sys().(*syscall.Stat_t)
	return ok && int(s.Uid) == os.Geteuid() && info.Mode().Perm()&0o077 == 0
}

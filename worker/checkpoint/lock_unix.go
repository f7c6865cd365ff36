//go:build linux || darwin || freebsd || netbsd || openbsd || dragonfly

package checkpoint

import (
	"os"
	"syscall"
)

// lockShared marks dir as having a live writer, until unlock is called or the process exits. If the file system has
// no locks it does nothing, and sweep, which can't lock either, removes nothing.
func lockShared(dir string) (unlock func()) {
	unlock, ok := lock(dir, syscall.LOCK_SH)
	if !ok {
		return func() {}
	}
	return unlock
}

// tryLockExclusive succeeds if dir has no live writer.
func tryLockExclusive(dir string) (unlock func(), ok bool) {
	return lock(dir, syscall.LOCK_EX|syscall.LOCK_NB)
}

// isLocked reports whether a lock is held on a file.
func isLocked(path string) bool {
	f, err := os.OpenFile(path, os.O_RDWR, 0) // NFS grants an exclusive lock only to writers
	if err != nil {
		f, err = os.Open(path)
	}
	if err != nil {
		return false
	}
	defer f.Close() // nothing was written
	return syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) == syscall.EWOULDBLOCK
}

func lock(dir string, how int) (unlock func(), ok bool) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, false
	}
	for {
		err = syscall.Flock(int(f.Fd()), how)
		if err != syscall.EINTR {
			break
		}
	}
	if err != nil {
		f.Close()
		return nil, false
	}
	return func() { f.Close() }, true
}

// Package private (implementation detail) checks and locks the files that one user's gorun processes share.
package private

import (
	"fmt"
	"os"
	"syscall"
)

// Folder returns an error unless dir is a directory that this user owns and no other user can access. Such a
// directory holds the list of running jobs, and anyone who could edit that list could make gorun ps connect to a
// server of their own.
func Folder(dir string) error {
	info, err := os.Lstat(dir)
	if err != nil {
		return err
	}
	st, ok := info.Sys().(*syscall.Stat_t)
	switch {
	case !info.IsDir():
		return fmt.Errorf("%s is not a directory: remove it", dir)
	case ok && int(st.Uid) != os.Geteuid():
		return fmt.Errorf("%s belongs to user %d: set XDG_RUNTIME_DIR to a directory that you own", dir, st.Uid)
	case info.Mode().Perm()&0o077 != 0:
		return fmt.Errorf("%s is accessible to other users: chmod 700 it", dir)
	}
	return nil
}

// Lock takes an exclusive lock on an open file. It fails immediately if another process holds the lock.
func Lock(f *os.File) error { return syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) }

package registry

import "golang.org/x/sys/unix"

// exchange atomically swaps two directories, and reports whether it succeeded. Not all file systems support this.
func exchange(a, b string) bool {
	return unix.Renameat2(unix.AT_FDCWD, a, unix.AT_FDCWD, b, unix.RENAME_EXCHANGE) == nil
}

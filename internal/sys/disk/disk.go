// Package disk lets several processes write large files to a shared directory. It provides locks that are released
// when their process exits, and checks for free space and write access.
package disk

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/gorun-ml/gorun/internal/net/retry"
	"github.com/gorun-ml/gorun/internal/text/bytesize"
)

// Lock acquires an exclusive lock on path, which is a directory or a file that Lock creates. It calls waiting, if
// not nil, after each failed attempt. The lock is held until unlock is called or the process exits. On a file
// system without locks, Lock always succeeds.
func Lock(ctx context.Context, path string, waiting func()) (unlock func(), err error) {
	flags := os.O_RDWR | os.O_CREATE
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		flags = os.O_RDONLY
	}
	f, err := os.OpenFile(path, flags, 0o666)
	if err != nil {
		return nil, err
	}
	err = retry.Backoff{First: time.Millisecond, Max: 100 * time.Millisecond}.Do(ctx, func(int) (again bool, err error) {
		locked := tryLock(f)
		if !locked && waiting != nil {
			waiting()
		}
		return !locked, nil
	})
	if err != nil {
		f.Close()
		return nil, err
	}
	return func() { f.Close() }, nil
}

// Room returns an error if the file system that holds dir is known to have less than the given number of bytes
// free.
func Room(dir string, bytes int64) error {
	if has, known := free(dir); known && has < bytes {
		return fmt.Errorf("%s are needed in %s, but its disk has only %s free",
			bytesize.Decimal(bytes, bytesize.Coarse), dir, bytesize.Decimal(has, bytesize.Coarse))
	}
	return nil
}

// Private creates a directory that only this user can access, for use in a location that all users share, such as
// /tmp. It fails if the directory already exists and belongs to another user or is accessible to others.
func Private(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	info, err := os.Lstat(dir)
	if err == nil && (!info.IsDir() || !own(info)) {
		err = fmt.Errorf("%s is not private to this user", dir)
	}
	return err
}

// Package disk lets several processes write large files to a shared directory. It provides locks that are released
// when their process exits, atomic file writes, and a check for free space.
package disk

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"time"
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
	for pause := time.Millisecond; !tryLock(f); pause = min(2*pause, 100*time.Millisecond) {
		if waiting != nil {
			waiting()
		}
		select {
		case <-ctx.Done():
			f.Close()
			return nil, context.Cause(ctx)
		case <-time.After(pause):
		}
	}
	return func() { f.Close() }, nil
}

const draftSuffix = ".draft"

// Draft creates a hidden temporary file next to path, calls fill to write its contents, and syncs it. It returns
// the file's path, for the caller to rename. It leaves nothing behind if it fails.
func Draft(path string, fill func(io.Writer) error) (draft string, err error) {
	draft = filepath.Join(filepath.Dir(path), fmt.Sprintf(".%s.%016x%s", filepath.Base(path), rand.Uint64(), draftSuffix))
	f, err := os.OpenFile(draft, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	if err != nil {
		return "", err
	}
	if err = fill(f); err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		os.Remove(draft)
		return "", err
	}
	return draft, nil
}

// Sweep removes temporary files that killed processes created in dir with [Draft] and never renamed. It considers
// only files whose final name would begin with prefix. The caller must hold the lock under which they are written.
func Sweep(dir, prefix string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), "."+prefix) && strings.HasSuffix(e.Name(), draftSuffix) {
			os.Remove(filepath.Join(dir, e.Name()))
		}
	}
}

// Replace atomically creates or replaces the file at path with the contents that fill writes.
func Replace(path string, fill func(io.Writer) error) error {
	draft, err := Draft(path, fill)
	if err != nil {
		return err
	}
	if err = os.Rename(draft, path); err != nil {
		os.Remove(draft)
	}
	return err
}

// Text returns a function that writes s, for use as the fill argument of [Replace] or [Draft].
func Text(s string) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := io.WriteString(w, s)
		return err
	}
}

// Room returns an error if the file system that holds dir is known to have less than the given number of bytes
// free.
func Room(dir string, bytes int64) error {
	if has, known := free(dir); known && has < bytes {
		return fmt.Errorf("%s are needed in %s, but its disk has only %s free", Size(bytes), dir, Size(has))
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

// Size formats a number of bytes in decimal units.
func Size(bytes int64) string {
	switch n := float64(bytes); {
	case n >= 1e9:
		return fmt.Sprintf("%.1f GB", n/1e9)
	case n >= 1e6:
		return fmt.Sprintf("%.0f MB", n/1e6)
	case n >= 1e3:
		return fmt.Sprintf("%.0f kB", n/1e3)
	}
	return fmt.Sprintf("%d bytes", bytes)
}

// Package disk lets several processes fill one folder with large files. It has locks that end
// with their process, files that appear whole, and a check for free space.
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

// Lock waits until no other process holds the lock of path, which is a folder or a file that
// Lock creates. It calls waiting, if not nil, after each try that fails. The lock lasts until
// unlock is called or the process dies. A file system without locks grants every one.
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

// Draft writes a durable, hidden file beside path, for the caller to rename. It leaves nothing
// behind if it fails.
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

// Sweep removes the drafts that killed processes left in dir for files whose names begin with
// prefix. The caller holds the lock under which they are written.
func Sweep(dir, prefix string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), "."+prefix) && strings.HasSuffix(e.Name(), draftSuffix) {
			os.Remove(filepath.Join(dir, e.Name()))
		}
	}
}

// Replace writes a file that appears whole or not at all.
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

// Text fills a file with s.
func Text(s string) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := io.WriteString(w, s)
		return err
	}
}

// Room returns an error if the disk of dir is known to have fewer than bytes free.
func Room(dir string, bytes int64) error {
	if has, known := free(dir); known && has < bytes {
		return fmt.Errorf("%s are needed in %s, whose disk has %s free", Size(bytes), dir, Size(has))
	}
	return nil
}

// Private makes a folder in a place that all users share. It refuses one that another has made.
func Private(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	info, err := os.Lstat(dir)
	if err == nil && (!info.IsDir() || !own(info)) {
		err = fmt.Errorf("%s is not this user's alone", dir)
	}
	return err
}

// Size is a number of bytes as people read it.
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

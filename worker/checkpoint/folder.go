package checkpoint

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
)

// folder stores objects in a local directory. An object appears atomically, by a rename after its contents are
// synced to disk.
type folder struct {
	disk disk
	dir  string

	mu      sync.Mutex
	unlock  func() // releases the lock that marks a live writer; nil before the first write
	claimed string // the manifest that is locked until release is called; "" for none
	release func()
}

func openFolder(dir string, d disk) *Archive {
	return &Archive{store: &folder{disk: d, dir: dir}, address: dir}
}

func (f *folder) path(name string) string { return filepath.Join(f.dir, filepath.FromSlash(name)) }

func (f *folder) put(ctx context.Context, name string, b blob) error {
	return f.place(ctx, name, b, func(context.Context) error { return nil })
}

// place writes an object atomically, through a temporary file. It calls the precondition check may after the
// contents are durable and before the rename, and aborts if that returns an error.
//
// It does not use package atomicfile, for two reasons. Every operation goes through f.disk, so that tests can inject a
// failure or a power cut at each one. And the temporary name is part of the directory's format: list and sweep parse
// it, also in other versions of gorun that share the directory.
func (f *folder) place(ctx context.Context, name string, b blob, may func(context.Context) error) (err error) {
	if err := f.enter(); err != nil {
		return err
	}
	path := f.path(name)
	temp := tempName(f.dir, filepath.Base(name))
	defer func() {
		if err != nil {
			f.disk.removeAll(temp) // anything left is removed by a later sweep
		}
	}()
	if err := writeFile(ctx, f.disk, temp, b.write); err != nil {
		return err
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if err := may(ctx); err != nil {
		return err
	}
	// Retry, because other processes may remove the directory while it is empty.
	const attempts = 8
	dir := filepath.Dir(path)
	for range attempts {
		if err = f.ensureDir(dir); err == nil {
			err = f.disk.rename(temp, path)
		}
		if !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	if err != nil {
		if dir != f.dir {
			f.removeIfEmpty(dir)
		}
		return err
	}
	return f.disk.syncDir(dir)
}

// publish implements storage.publish for a directory. It ignores the expected version, because a rename can't be
// made conditional on one. It calls the precondition check (may) just before the rename.
func (f *folder) publish(ctx context.Context, name, _ string, b blob, may func(context.Context) error) error {
	return f.place(ctx, name, b, may)
}

// enter creates the checkpoint directory if it is missing, as after someone has deleted it during the job, and takes
// the shared lock on it that marks a live writer.
func (f *folder) enter() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.ensureDir(f.dir); err != nil {
		return err
	}
	unlock := lockShared(f.dir) // the previous lock may be on a deleted directory
	if f.unlock != nil {
		f.unlock()
	}
	f.unlock = unlock
	return nil
}

// ensureDir durably creates a directory if it does not exist.
func (f *folder) ensureDir(dir string) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := f.disk.mkdir(dir); err != nil {
		return err
	}
	return f.disk.syncDir(filepath.Dir(dir))
}

func (f *folder) get(_ context.Context, name string) (io.ReadCloser, int64, error) {
	file, err := os.Open(f.path(name))
	if err != nil {
		return nil, 0, err
	}
	info, err := file.Stat()
	if err != nil {
		return nil, 0, errors.Join(err, file.Close())
	}
	return file, info.Size(), nil
}

// stat returns the size of an object, and an empty version. It opens the file, because on a network file system
// only an open is guaranteed to see another host's writes.
func (f *folder) stat(ctx context.Context, name string) (int64, string, error) {
	file, bytes, err := f.get(ctx, name)
	if err != nil {
		return 0, "", err
	}
	return bytes, "", file.Close()
}

func (f *folder) list(ctx context.Context) ([]object, error) {
	steps, err := os.ReadDir(f.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var all []object
	for _, s := range steps {
		if _, temp := parseTemp(s.Name()); temp {
			if info, err := s.Info(); err == nil { // otherwise it has been renamed or removed
				all = append(all, object{s.Name(), info.Size(), info.ModTime()})
			}
			continue
		}
		if _, ok := parseStep(s.Name()); !ok || !s.IsDir() {
			continue
		}
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		files, err := os.ReadDir(f.path(s.Name()))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		for _, file := range files {
			info, err := file.Info()
			if errors.Is(err, fs.ErrNotExist) || err == nil && info.IsDir() {
				continue
			}
			if err != nil {
				return nil, err
			}
			all = append(all, object{s.Name() + "/" + file.Name(), info.Size(), info.ModTime()})
		}
	}
	return all, nil
}

// remove deletes an object's file, and also its step directory if that is then empty. A missing file is not an
// error.
func (f *folder) remove(_ context.Context, name string) error {
	path := f.path(name)
	if err := f.disk.remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if dir := filepath.Dir(path); dir != f.dir {
		f.removeIfEmpty(dir)
	}
	return nil
}

// removeIfEmpty removes a directory if it is empty.
func (f *folder) removeIfEmpty(dir string) {
	if info, err := os.Lstat(dir); err == nil && info.IsDir() {
		_ = f.disk.remove(dir) // usually fails because it is not empty
	}
}

const tempPrefix = ".gorun-tmp-"

// tempName returns a unique temporary name for file.
func tempName(dir, file string) string {
	return filepath.Join(dir, tempPrefix+rand.Text()+"-"+file)
}

// parseTemp returns the final file name for a temporary name.
func parseTemp(name string) (file string, ok bool) {
	rest, ok := strings.CutPrefix(name, tempPrefix)
	random, file, _ := strings.Cut(rest, "-")
	return file, ok && len(random) == len(rand.Text())
}

// sweep removes files left by killed writers. Every live writer holds a shared lock on the directory. While sweep
// holds the exclusive lock, every temporary file and every object that belongs to no checkpoint is therefore a
// leftover. A failed removal only wastes space.
func (f *folder) sweep(ctx context.Context, leftover func(object) bool) {
	unlock, ok := tryLockExclusive(f.dir)
	if !ok {
		return
	}
	defer unlock()
	names, err := os.ReadDir(f.dir)
	if err != nil {
		return
	}
	for _, n := range names {
		if _, ok := parseTemp(n.Name()); ok {
			f.disk.removeAll(f.path(n.Name()))
		}
	}
	objects, err := f.list(ctx)
	if err != nil {
		return
	}
	for _, o := range objects {
		if leftover(o) {
			_ = f.remove(ctx, o.name)
		}
	}
	for _, n := range names {
		if _, step := parseStep(n.Name()); step {
			f.removeIfEmpty(f.path(n.Name()))
		}
	}
}

func (f *folder) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.unlock != nil {
		f.unlock()
		f.unlock = nil
	}
	if f.release != nil {
		f.release()
		f.claimed, f.release = "", nil
	}
}

// write writes a blob to a file.
func (b blob) write(w io.Writer) error {
	for _, p := range b.pieces {
		if _, err := w.Write(p); err != nil {
			return err
		}
	}
	return nil
}

// errNotShared returns the error for a file that another rank has written but this rank can't see.
func errNotShared(dir, name string) error {
	return invisible{fmt.Errorf("%s, which another rank has written, is not visible to rank 0: is %s a directory that all hosts share?", name, dir)}
}

// invisible is an error that matches fs.ErrNotExist.
type invisible struct{ error }

func (invisible) Is(target error) bool { return target == fs.ErrNotExist }

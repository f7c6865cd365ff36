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

// folder is a store in a file system. An object appears by one rename, after its content has
// reached the disk.
type folder struct {
	disk disk
	dir  string

	mu      sync.Mutex
	unlock  func() // says that a writer lives; nil before the first write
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

// place puts an object unless may, which is asked when all is durable but for the name, says
// that it can't be.
func (f *folder) place(ctx context.Context, name string, b blob, may func(context.Context) error) (err error) {
	if err := f.enter(); err != nil {
		return err
	}
	path := f.path(name)
	temp := tempName(f.dir, filepath.Base(name))
	defer func() {
		if err != nil {
			f.disk.removeAll(temp) // what can't be removed now is swept later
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
	// Others remove folders that they find empty, hence a loop.
	const rivals = 8
	dir := filepath.Dir(path)
	for range rivals {
		if err = f.room(dir); err == nil {
			err = f.disk.rename(temp, path)
		}
		if !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	if err != nil {
		if dir != f.dir {
			f.tidy(dir)
		}
		return err
	}
	return f.disk.syncDir(dir)
}

// publish is place: a rename takes effect whatever it replaces, so may is asked just before it.
func (f *folder) publish(ctx context.Context, name, _ string, b blob, may func(context.Context) error) error {
	return f.place(ctx, name, b, may)
}

// enter prepares the folder for a writer, and tells others that there is one.
func (f *folder) enter() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.unlock != nil {
		return nil
	}
	if err := f.room(f.dir); err != nil {
		return err
	}
	f.unlock = lockShared(f.dir)
	return nil
}

// room makes a folder whose name is durable, unless there is one.
func (f *folder) room(dir string) error {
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

// stat opens the file: where hosts share a network's file system, only that is sure to see
// what another has written.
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
			if info, err := s.Info(); err == nil { // else it is one no more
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

// remove also removes the object's folder, if nothing else is in it.
func (f *folder) remove(_ context.Context, name string) error {
	path := f.path(name)
	if err := f.disk.remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if dir := filepath.Dir(path); dir != f.dir {
		f.tidy(dir)
	}
	return nil
}

// tidy removes a folder that has nothing in it.
func (f *folder) tidy(dir string) {
	if info, err := os.Lstat(dir); err == nil && info.IsDir() {
		_ = f.disk.remove(dir) // it is mostly not empty
	}
}

const tempPrefix = ".gorun-tmp-"

// tempName is a new name for what is to become a file of another one.
func tempName(dir, file string) string {
	return filepath.Join(dir, tempPrefix+rand.Text()+"-"+file)
}

// parseTemp gives the file that a temporary one was to become.
func parseTemp(name string) (file string, ok bool) {
	rest, ok := strings.CutPrefix(name, tempPrefix)
	random, file, _ := strings.Cut(rest, "-")
	return file, ok && len(random) == len(rand.Text())
}

// sweep removes what writers that were killed have left. A writer holds a shared lock on the
// folder for as long as it lives, so with the exclusive lock in hand every temporary name,
// and every object that belongs to no checkpoint, is a leftover. Failing to remove one costs
// room, not correctness.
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
			f.tidy(f.path(n.Name()))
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

// sharedFolder is the error of a file that another rank has written and this one can't see.
func sharedFolder(dir, name string) error {
	return fmt.Errorf("%s, which another rank has written, is not there for rank 0: is %s a folder that all hosts share?", name, dir)
}

package checkpoint

import (
	"bufio"
	"context"
	"errors"
	"io"
	"os"
)

// disk abstracts the file system operations of a write, so that tests can inject a failure or a crash at each one.
type disk interface {
	mkdir(path string) error
	create(path string) (file, error)
	rename(from, to string) error
	syncDir(path string) error
	remove(path string) error
	removeAll(path string) error
}

// file is a file that is being written.
type file interface {
	io.WriteCloser
	Sync() error
}

// osDisk is the real file system.
type osDisk struct{}

func (osDisk) mkdir(path string) error { return os.MkdirAll(path, 0o700) }

func (osDisk) create(path string) (file, error) {
	return os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
}

func (osDisk) rename(from, to string) error { return os.Rename(from, to) }

func (osDisk) remove(path string) error { return os.Remove(path) }

func (osDisk) removeAll(path string) error { return os.RemoveAll(path) }

// syncDir makes a directory's entries durable, as Sync does for a file's contents.
func (osDisk) syncDir(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	err = f.Sync()
	return errors.Join(err, f.Close())
}

// writeFile creates a file, fills it and makes its content durable.
func writeFile(ctx context.Context, d disk, path string, fill func(io.Writer) error) error {
	f, err := d.create(path)
	if err != nil {
		return err
	}
	w := bufio.NewWriterSize(contextWriter{ctx, f}, 256<<10)
	err = fill(w)
	if err == nil {
		err = w.Flush()
	}
	if err == nil {
		err = f.Sync()
	}
	closeErr := f.Close()
	if err == nil {
		err = closeErr
	}
	return err
}

// contextWriter aborts a long write when its context is canceled.
type contextWriter struct {
	ctx  context.Context
	file file
}

func (b contextWriter) Write(p []byte) (n int, err error) {
	const piece = 1 << 20
	for n < len(p) {
		if b.ctx.Err() != nil {
			return n, context.Cause(b.ctx)
		}
		k, err := b.file.Write(p[n:min(len(p), n+piece)])
		n += k
		if err != nil {
			return n, err
		}
	}
	return n, nil
}

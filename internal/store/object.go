package store

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"time"
)

// Object is one entry of a list.
type Object struct {
	Name     string
	Bytes    int64
	Modified time.Time
}

// Put stores an object. When it returns without an error the object is there, whole.
func (b *Bucket) Put(ctx context.Context, name string, body Body) error {
	return b.put(ctx, name, body.content(), nil)
}

// Upload is Put for the file at a path. It needs little memory, whatever the file's size.
func (b *Bucket) Upload(ctx context.Context, name, file string) error {
	info, err := os.Stat(file)
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() {
		return fmt.Errorf("%s is not a regular file", file)
	}
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()                       // only read from
	if info, err = f.Stat(); err != nil { // the path may name another file by now
		return err
	}
	return b.put(ctx, name, content{from: f, bytes: info.Size()}, nil)
}

// Replace stores an object where its version is still was, as Stat gave it: "" where there
// was none. Else it returns ErrChanged. Stores that know no conditions store it in any case.
func (b *Bucket) Replace(ctx context.Context, name, was string, body Body) error {
	err := b.put(ctx, name, body.content(), &was)
	if errors.Is(err, errUnsupported) {
		err = b.Put(ctx, name, body)
	}
	return err
}

func (b *Bucket) put(ctx context.Context, name string, c content, was *string) error {
	key, err := b.key(name)
	if err != nil {
		return err
	}
	err = b.dialect.put(ctx, key, c, was)
	if errors.Is(err, ErrChanged) && b.holds(ctx, name, c) {
		return nil // an earlier try has done it, and its answer was lost
	}
	return err
}

// holds says whether an object is c.
func (b *Bucket) holds(ctx context.Context, name string, c content) bool {
	r, size, err := b.Get(ctx, name)
	if err != nil {
		return false
	}
	defer r.Close() // only read from
	if size >= 0 && size != c.bytes {
		return false
	}
	got := sha256.New()
	if _, err := io.Copy(got, r); err != nil {
		return false
	}
	want, err := c.digest(ctx, sha256.New())
	return err == nil && bytes.Equal(got.Sum(nil), want)
}

// conditional adds HTTP's own condition on a version to headers.
func conditional(header map[string]string, was *string) map[string]string {
	if was != nil && *was == "" {
		header["If-None-Match"] = "*"
	} else if was != nil {
		header["If-Match"] = *was
	}
	return header
}

// Stat gives an object's size and version.
func (b *Bucket) Stat(ctx context.Context, name string) (bytes int64, version string, err error) {
	key, err := b.key(name)
	if err != nil {
		return 0, "", err
	}
	return b.dialect.stat(ctx, key)
}

// head is stat as HTTP itself has it.
func (b *Bucket) head(ctx context.Context, key string) (int64, string, error) {
	resp, err := b.call(ctx, request{verb: looking, method: http.MethodHead, key: key})
	if err != nil {
		return 0, "", err
	}
	return resp.ContentLength, resp.Header.Get(b.kind.version), nil
}

// Delete removes an object; one that is not there is removed already.
func (b *Bucket) Delete(ctx context.Context, name string) error {
	key, err := b.key(name)
	if err != nil {
		return err
	}
	if _, err = b.call(ctx, request{verb: removing, method: http.MethodDelete, key: key}); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

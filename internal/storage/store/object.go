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

// An Object describes one stored object in a bucket listing. Its Name is relative to the bucket's prefix.
type Object struct {
	Name     string
	Bytes    int64
	Modified time.Time
}

// Put stores an object. If it returns nil, the complete object has been stored.
func (b *Bucket) Put(ctx context.Context, name string, body Body) error {
	return b.put(ctx, name, body.content(), nil)
}

// Upload is like Put, but reads a local file. Its memory use is small regardless of the file's size.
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
	defer f.Close()                       // opened read-only
	if info, err = f.Stat(); err != nil { // the path may refer to a different file by now
		return err
	}
	return b.put(ctx, name, content{from: f, bytes: info.Size()}, nil)
}

// Replace stores an object only if its current version equals was, as returned by Stat. An empty was means that the
// object must not exist. On a mismatch, Replace returns ErrChanged. Stores without conditional writes store the
// object unconditionally.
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
	err = b.protocol.put(ctx, key, c, was)
	if errors.Is(err, ErrChanged) && b.holds(ctx, name, c) {
		return nil // an earlier attempt succeeded, but its response was lost
	}
	return err
}

// holds reports whether the named object's contents equal c.
func (b *Bucket) holds(ctx context.Context, name string, c content) bool {
	r, size, err := b.Get(ctx, name)
	if err != nil {
		return false
	}
	defer r.Close() // read-only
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

// conditional adds the HTTP precondition for a conditional write to header, and returns header. *was is the ETag
// that the object must have, or "" if the object must not exist. A nil was adds nothing.
func conditional(header map[string]string, was *string) map[string]string {
	if was != nil && *was == "" {
		header["If-None-Match"] = "*"
	} else if was != nil {
		header["If-Match"] = *was
	}
	return header
}

// Stat returns an object's size and version.
func (b *Bucket) Stat(ctx context.Context, name string) (bytes int64, version string, err error) {
	key, err := b.key(name)
	if err != nil {
		return 0, "", err
	}
	return b.protocol.stat(ctx, key)
}

// head returns an object's size and version, using an HTTP HEAD request.
func (b *Bucket) head(ctx context.Context, key string) (int64, string, error) {
	resp, err := b.call(ctx, request{verb: statting, method: http.MethodHead, key: key})
	if err != nil {
		return 0, "", err
	}
	return resp.ContentLength, resp.Header.Get(b.kind.version), nil
}

// Delete removes an object. A missing object is not an error.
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

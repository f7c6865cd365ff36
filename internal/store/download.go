package store

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"hash"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/gorun-ml/gorun/internal/disk"
)

// Get reads an object, and decodes its Content-Encoding. The size is -1 where it is not known
// beforehand. A read that breaks off is resumed. Where the store tells a digest, the last read
// fails unless the bytes have it.
func (b *Bucket) Get(ctx context.Context, name string) (io.ReadCloser, int64, error) {
	key, err := b.key(name)
	if err != nil {
		return nil, 0, err
	}
	d := &download{ctx: ctx, bucket: b, key: key}
	resp, err := d.ask(map[string]string{})
	if err != nil {
		return nil, 0, err
	}
	d.version, d.encoding, d.bytes, d.now = resp.Header.Get(b.kind.version), resp.Header.Get("Content-Encoding"), resp.ContentLength, resp.Body
	if d.bytes < 0 && !slices.Contains(resp.TransferEncoding, "chunked") { // a broken connection would look like the end
		return nil, 0, errors.Join(fmt.Errorf("%s: an answer without a length", name), d.Close())
	}
	d.hash, d.digest = digestIn(resp)
	r, size, err := decoded(d, d.bytes, key, d.encoding)
	if err != nil {
		return nil, 0, errors.Join(err, d.Close())
	}
	return r, size, nil
}

// Download makes the file at a path of an object, whole or not at all, and the folders above it.
func (b *Bucket) Download(ctx context.Context, name, file string) error {
	r, _, err := b.Get(ctx, name)
	if err != nil {
		return err
	}
	defer r.Close() // only read from
	if err := os.MkdirAll(filepath.Dir(file), 0o777); err != nil {
		return err
	}
	return disk.Replace(file, func(w io.Writer) error {
		_, err := io.Copy(w, r)
		return err
	})
}

// download is an object on its way. Where the connection breaks it goes on with the rest, of
// the same version.
type download struct {
	ctx       context.Context
	bucket    *Bucket
	key       string
	version   string
	encoding  string
	at, bytes int64 // bytes is -1 if not known
	now       io.ReadCloser
	failed    error // for good
	breaks    int
	brokeAt   int64
	hash      hash.Hash
	digest    string
}

func (d *download) ask(header map[string]string) (*http.Response, error) {
	return d.bucket.do(d.ctx, request{verb: reading, method: http.MethodGet, key: d.key, header: header})
}

func (d *download) Read(p []byte) (int, error) {
	for d.failed == nil {
		n, err := d.now.Read(p)
		d.at += int64(n)
		if d.hash != nil {
			d.hash.Write(p[:n])
		}
		ended := d.at == d.bytes || d.bytes < 0 && err == io.EOF
		switch {
		case ended && d.hash != nil && base64.StdEncoding.EncodeToString(d.hash.Sum(nil)) != d.digest:
			d.failed = fmt.Errorf("%s: its bytes don't have the digest that the store tells: damaged on the way", d.key)
		case n > 0 || err == nil:
			return n, nil
		case ended:
			return 0, io.EOF
		default:
			d.failed = d.resume(err)
		}
	}
	return 0, d.failed
}

// resume asks for the rest, after a read has failed.
func (d *download) resume(broke error) error {
	if d.ctx.Err() != nil {
		return context.Cause(d.ctx)
	}
	if d.at-d.brokeAt >= 1<<20 { // a large object may break often, as long as it gets on
		d.breaks = 0
	}
	d.brokeAt = d.at
	d.breaks++
	if d.breaks >= d.bucket.policy.tries {
		if broke == io.EOF {
			broke = io.ErrUnexpectedEOF
		}
		return fmt.Errorf("%w (tried %d times)", broke, d.breaks)
	}
	_ = d.now.Close() // it is broken
	header := map[string]string{}
	if d.bytes >= 0 { // else the bytes so far may not be the stored ones, which a range counts
		header["Range"] = "bytes=" + strconv.FormatInt(d.at, 10) + "-"
	}
	resp, err := d.ask(header)
	if err != nil {
		return err
	}
	d.now = resp.Body
	if resp.Header.Get(d.bucket.kind.version) != d.version {
		return fmt.Errorf("%s: %w", d.key, ErrChanged)
	}
	whole := resp.StatusCode != http.StatusPartialContent // stores ignore Range when they transcode
	want := d.bytes
	if !whole {
		want -= d.at
	}
	if resp.ContentLength != want || resp.Header.Get("Content-Encoding") != d.encoding {
		return fmt.Errorf("%s: asked for the bytes from %d, got %s of %d", d.key, d.at, resp.Status, resp.ContentLength)
	}
	if whole {
		if _, err := io.CopyN(io.Discard, d.now, d.at); err != nil {
			return d.resume(err)
		}
	}
	return nil
}

func (d *download) Close() error { return d.now.Close() }

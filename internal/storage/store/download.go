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

	"github.com/gorun-ml/gorun/internal/sys/atomicfile"
)

// Get opens an object for reading and decodes its Content-Encoding. The size is -1 if it is not known in advance.
// An interrupted download is resumed. If the store provides a checksum, the last read fails unless the data matches
// it.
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
	d.version, d.encoding, d.bytes, d.body = resp.Header.Get(b.kind.version), resp.Header.Get("Content-Encoding"), resp.ContentLength, resp.Body
	if d.bytes < 0 && !slices.Contains(resp.TransferEncoding, "chunked") { // a broken connection would look like the end
		return nil, 0, errors.Join(fmt.Errorf("%s: the response has no length", name), d.Close())
	}
	d.hash, d.digest = digestIn(resp)
	r, size, err := decoded(d, d.bytes, key, d.encoding)
	if err != nil {
		return nil, 0, errors.Join(err, d.Close())
	}
	return r, size, nil
}

// Download saves an object to a file atomically, creating parent directories as needed.
func (b *Bucket) Download(ctx context.Context, name, file string) error {
	r, _, err := b.Get(ctx, name)
	if err != nil {
		return err
	}
	defer r.Close() // read-only
	if err := os.MkdirAll(filepath.Dir(file), 0o777); err != nil {
		return err
	}
	return atomicfile.Write(file, atomicfile.Options{}, func(w io.Writer) error {
		_, err := io.Copy(w, r)
		return err
	})
}

// A download is an object being read. If the connection breaks, it resumes with the rest of the same version.
type download struct {
	ctx       context.Context
	bucket    *Bucket
	key       string
	version   string
	encoding  string
	at, bytes int64 // bytes is -1 if not known
	body      io.ReadCloser
	failed    error // permanent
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
		n, err := d.body.Read(p)
		d.at += int64(n)
		if d.hash != nil {
			d.hash.Write(p[:n])
		}
		ended := d.at == d.bytes || d.bytes < 0 && err == io.EOF
		switch {
		case ended && d.hash != nil && base64.StdEncoding.EncodeToString(d.hash.Sum(nil)) != d.digest:
			d.failed = fmt.Errorf("%s: the data does not match the store's checksum: corrupted in transit", d.key)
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

// resume requests the rest of the object after a read has failed.
func (d *download) resume(broke error) error {
	if d.ctx.Err() != nil {
		return context.Cause(d.ctx)
	}
	if d.at-d.brokeAt >= 1<<20 { // a large download may be interrupted often, as long as it makes progress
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
	_ = d.body.Close() // already broken
	header := map[string]string{}
	if d.bytes >= 0 { // otherwise the data may be transcoded, while ranges count stored bytes
		header["Range"] = "bytes=" + strconv.FormatInt(d.at, 10) + "-"
	}
	resp, err := d.ask(header)
	if err != nil {
		return err
	}
	d.body = resp.Body
	if resp.Header.Get(d.bucket.kind.version) != d.version {
		return fmt.Errorf("%s: %w", d.key, ErrChanged)
	}
	whole := resp.StatusCode != http.StatusPartialContent // stores ignore Range when they transcode
	want := d.bytes
	if !whole {
		want -= d.at
	}
	if resp.ContentLength != want || resp.Header.Get("Content-Encoding") != d.encoding {
		return fmt.Errorf("%s: requested the bytes from offset %d, got %s with length %d", d.key, d.at, resp.Status, resp.ContentLength)
	}
	if whole {
		if _, err := io.CopyN(io.Discard, d.body, d.at); err != nil {
			return d.resume(err)
		}
	}
	return nil
}

func (d *download) Close() error { return d.body.Close() }

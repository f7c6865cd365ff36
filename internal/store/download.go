package store

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"hash"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/internal/disk"
)

// Get reads an object. A connection that breaks on the way is made anew. Where the store tells
// a digest, the last read fails unless the bytes have it.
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
	if resp.ContentLength < 0 {
		return nil, 0, errors.Join(fmt.Errorf("%s: an answer without a length", name), resp.Body.Close())
	}
	d.version, d.bytes, d.now = resp.Header.Get(b.kind.version), resp.ContentLength, resp.Body
	d.hash, d.digest = digestIn(resp.Header)
	return d, d.bytes, nil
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

// digestIn finds the digest of a whole object, in base64. The hash is nil where there is none.
func digestIn(header http.Header) (hash.Hash, string) {
	for field := range strings.SplitSeq(strings.Join(header.Values("X-Goog-Hash"), ","), ",") {
		if sum, ok := strings.CutPrefix(strings.TrimSpace(field), "crc32c="); ok && sum != "" {
			return newCRC32C(), sum
		}
	}
	if sum := header.Get("Content-Md5"); sum != "" && header.Get("X-Ms-Blob-Type") != "" {
		return md5.New(), sum
	}
	return nil, ""
}

// download is an object on its way. Where the connection breaks it goes on with the rest, of
// the same version.
type download struct {
	ctx       context.Context
	bucket    *Bucket
	key       string
	version   string
	at, bytes int64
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
		switch {
		case d.at == d.bytes && d.hash != nil && base64.StdEncoding.EncodeToString(d.hash.Sum(nil)) != d.digest:
			d.failed = fmt.Errorf("%s: its bytes don't have the digest that the store tells: damaged on the way", d.key)
		case n > 0 || err == nil:
			return n, nil
		case d.at == d.bytes:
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
	if d.breaks++; d.breaks >= d.bucket.policy.tries {
		if broke == io.EOF {
			broke = io.ErrUnexpectedEOF
		}
		return fmt.Errorf("%w (tried %d times)", broke, d.breaks)
	}
	_ = d.now.Close() // it is broken
	resp, err := d.ask(map[string]string{"Range": "bytes=" + strconv.FormatInt(d.at, 10) + "-"})
	if err != nil {
		return err
	}
	d.now = resp.Body
	if resp.Header.Get(d.bucket.kind.version) != d.version {
		return fmt.Errorf("%s: %w", d.key, ErrChanged)
	}
	if resp.ContentLength != d.bytes-d.at || d.at > 0 && resp.StatusCode != http.StatusPartialContent {
		return fmt.Errorf("%s: asked for the bytes from %d, got %s of %d", d.key, d.at, resp.Status, resp.ContentLength)
	}
	return nil
}

func (d *download) Close() error { return d.now.Close() }

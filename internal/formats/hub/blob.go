package hub

import (
	"context"
	"crypto/sha1"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"net/http"
	"os"
	"strings"

	"github.com/gorun-ml/gorun/internal/net/transfer"
)

// largestOverHTTP is the size of the largest file that the hub serves without its Xet protocol.
const largestOverHTTP = 50e9

var errDigest = errors.New("the download doesn't match the hub's checksum, and was discarded: try again, or check the proxy")

// blob downloads a file's contents into the cache. It resumes a partial download from an earlier process.
func (d *download) blob(ctx context.Context, f remote) error {
	unlock, err := d.cache.lock(ctx, f.digest, d.progress) // huggingface_hub takes the same lock
	if err != nil {
		return err
	}
	defer unlock()
	path := d.cache.path("blobs", f.digest)
	if exists(path) && sizeOf(path) == f.size {
		return nil
	}
	err = d.receive(ctx, f)
	if !exists(path) || sizeOf(path) != f.size { // another host may have finished first, and removed this temporary file
		return err
	}
	d.cache.removeTemps(f.digest)
	return nil
}

// receive completes this host's partial download of the file f and verifies its checksum. It then moves the
// download to its final path in the cache, blobs/DIGEST.
func (d *download) receive(ctx context.Context, f remote) error {
	file, err := os.OpenFile(d.cache.tempPath(f.digest), os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o666)
	if err != nil {
		return err
	}
	defer file.Close()
	p := &partial{remote: f, file: file, progress: d.progress}
	if err := p.resume(); err != nil {
		return err
	}
	resumed := p.has > 0
	if err = p.complete(ctx, d.client); errors.Is(err, errDigest) && resumed { // the previously downloaded part may be corrupt
		if err = p.restart(); err == nil {
			err = p.complete(ctx, d.client)
		}
	}
	if err == nil && sizeOf(file.Name()) > f.size { // a host with the same name has appended to it too
		err = errDigest
	}
	if errors.Is(err, errDigest) {
		os.Remove(file.Name())
	}
	if err != nil {
		return err
	}
	if err := errors.Join(file.Sync(), file.Close()); err != nil {
		return err
	}
	return os.Rename(file.Name(), d.cache.path("blobs", f.digest))
}

// partial is a partially downloaded file, with the hash of the bytes so far.
type partial struct {
	remote
	file     *os.File
	hash     hash.Hash
	has      int64
	progress *transfer.Progress
}

// newHash returns the hash function that computes the file's digest.
func (f remote) newHash() hash.Hash {
	if isHex(f.digest, 64) {
		return sha256.New()
	}
	h := sha1.New()
	fmt.Fprintf(h, "blob %d\x00", f.size)
	return h
}

func (p *partial) resume() (err error) {
	p.hash = p.newHash()
	p.has, err = io.Copy(p.hash, p.file)
	return err
}

func (p *partial) restart() error {
	p.progress.Grow(p.has)
	p.hash, p.has = p.newHash(), 0
	return p.file.Truncate(0)
}

func (p *partial) Write(b []byte) (int, error) {
	n, err := p.file.Write(b)
	p.hash.Write(b[:n])
	p.has += int64(n)
	p.progress.Add(n)
	return n, err
}

// complete downloads the rest of the file, and verifies its checksum.
func (p *partial) complete(ctx context.Context, c *client) error {
	furthest := p.has
	err := c.retry(ctx, func() error {
		if p.has >= p.size {
			return nil
		}
		err := c.doRequest(ctx, http.MethodGet, p.path, p.has, p.receive)
		if t := (*transient)(nil); errors.As(err, &t) && p.has > furthest {
			t.advanced, furthest = true, p.has
		}
		return err
	})
	if err != nil && ctx.Err() == nil && p.has == 0 && p.size > largestOverHTTP {
		return fmt.Errorf("%w; the hub serves files above 50 GB only over Xet: fetch the model with hf download", err)
	}
	if err == nil && fmt.Sprintf("%x", p.hash.Sum(nil)) != p.digest {
		return errDigest
	}
	return err
}

func (p *partial) receive(answer *http.Response) error {
	// A server without range support sends the whole file.
	if !strings.HasPrefix(answer.Header.Get("Content-Range"), fmt.Sprintf("bytes %d-", p.has)) {
		if err := p.restart(); err != nil {
			return err
		}
	}
	if _, err := io.CopyBuffer(p, io.LimitReader(answer.Body, p.size-p.has), make([]byte, 256<<10)); err != nil {
		return err
	}
	if p.has < p.size {
		return &transient{error: io.ErrUnexpectedEOF}
	}
	return nil
}

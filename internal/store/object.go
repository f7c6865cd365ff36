package store

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// MostBytes bounds an object: it is put by one request, which stores limit to 5 GiB.
const MostBytes = 5 << 30

// Object is one entry of a list.
type Object struct {
	Name     string
	Bytes    int64
	Modified time.Time
}

// Put stores an object. When it returns without an error the object is there, whole.
func (b *Bucket) Put(ctx context.Context, name string, body Body) error {
	return b.put(ctx, name, body, nil)
}

// Replace stores an object where its version is still was, as Version gave it: "" where there
// was none. Else it returns ErrChanged. Stores that know no conditions store it in any case.
func (b *Bucket) Replace(ctx context.Context, name, was string, body Body) error {
	condition := map[string]string{"If-None-Match": "*"}
	if was != "" {
		condition = map[string]string{"If-Match": was}
	}
	err := b.put(ctx, name, body, condition)
	if errors.As(err, new(errUnknown)) {
		err = b.put(ctx, name, body, nil)
	}
	if errors.Is(err, ErrChanged) && b.holds(ctx, name, body) {
		return nil // an earlier try has done it, and its answer was lost
	}
	return err
}

func (b *Bucket) put(ctx context.Context, name string, body Body, header map[string]string) error {
	if body.Bytes > MostBytes {
		return fmt.Errorf("%d bytes, and an object has %d at most", body.Bytes, int64(MostBytes))
	}
	if body.Pieces == nil {
		body.Pieces = [][]byte{}
	}
	a, err := b.do(ctx, request{method: http.MethodPut, name: name, header: header, body: body})
	if err != nil {
		return err
	}
	return a.ReadCloser.Close()
}

// holds says whether an object is body.
func (b *Bucket) holds(ctx context.Context, name string, body Body) bool {
	r, size, err := b.Get(ctx, name)
	if err != nil {
		return false
	}
	defer r.Close() // only read from
	if size != body.Bytes {
		return false
	}
	got, err := io.ReadAll(io.LimitReader(r, size+1))
	if err != nil {
		return false
	}
	want, err := io.ReadAll(body.reader())
	return err == nil && string(got) == string(want)
}

// Get reads an object. A connection that breaks on the way is made anew.
func (b *Bucket) Get(ctx context.Context, name string) (io.ReadCloser, int64, error) {
	a, err := b.do(ctx, request{method: http.MethodGet, name: name})
	if err != nil {
		return nil, 0, err
	}
	if a.ContentLength < 0 {
		return nil, 0, errors.Join(fmt.Errorf("%s: an answer without a length", name), a.ReadCloser.Close())
	}
	return &download{ctx: ctx, bucket: b, name: name, version: a.Header.Get("Etag"), bytes: a.ContentLength, now: a.ReadCloser}, a.ContentLength, nil
}

// Stat gives an object's size and version.
func (b *Bucket) Stat(ctx context.Context, name string) (bytes int64, version string, err error) {
	a, err := b.do(ctx, request{method: http.MethodHead, name: name})
	if err != nil {
		return 0, "", err
	}
	return a.ContentLength, a.Header.Get("Etag"), a.ReadCloser.Close()
}

// Delete removes an object; one that is not there is removed already.
func (b *Bucket) Delete(ctx context.Context, name string) error {
	a, err := b.do(ctx, request{method: http.MethodDelete, name: name})
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return a.ReadCloser.Close()
}

// page is a part of a list.
type page struct {
	Contents []struct {
		Key          string
		Size         int64
		LastModified time.Time
	}
	IsTruncated           bool
	NextContinuationToken string
}

// List gives all objects below the prefix, in the order of their names.
func (b *Bucket) List(ctx context.Context) ([]Object, error) {
	const mostPages = 1000 // of a thousand objects
	var all []Object
	query := url.Values{"list-type": {"2"}, "prefix": {b.prefix}}
	for range mostPages {
		p, err := b.page(ctx, query)
		if err != nil {
			return nil, err
		}
		for _, c := range p.Contents {
			if name, ok := strings.CutPrefix(c.Key, b.prefix); ok && name != "" {
				all = append(all, Object{name, c.Size, c.LastModified})
			}
		}
		if !p.IsTruncated || p.NextContinuationToken == "" {
			return all, nil
		}
		query.Set("continuation-token", p.NextContinuationToken)
	}
	return nil, fmt.Errorf("over %d objects: give each job a prefix of its own", 1000*mostPages)
}

// page asks for a part of a list until it has come whole.
func (b *Bucket) page(ctx context.Context, query url.Values) (p page, err error) {
	const most = 16 << 20
	for range b.policy.tries {
		var a *answer
		if a, err = b.do(ctx, request{method: http.MethodGet, query: query}); err != nil {
			return page{}, err
		}
		p = page{}
		err = xml.NewDecoder(io.LimitReader(a.ReadCloser, most)).Decode(&p)
		if err = errors.Join(err, a.ReadCloser.Close()); err == nil || ctx.Err() != nil {
			break
		}
	}
	if err != nil {
		return page{}, fmt.Errorf("a list of objects: %w", err)
	}
	return p, nil
}

// download is an object on its way. Where the connection breaks it goes on with the rest, of
// the same version.
type download struct {
	ctx       context.Context
	bucket    *Bucket
	name      string
	version   string
	at, bytes int64
	now       io.ReadCloser
	breaks    int
}

func (d *download) Read(p []byte) (int, error) {
	for {
		n, err := d.now.Read(p)
		d.at += int64(n)
		if n > 0 || err == nil || d.at == d.bytes {
			if n > 0 {
				err = nil
			}
			return n, err
		}
		if d.ctx.Err() != nil {
			return 0, context.Cause(d.ctx)
		}
		if d.breaks++; d.breaks == d.bucket.policy.tries {
			if err == io.EOF {
				err = io.ErrUnexpectedEOF
			}
			return 0, fmt.Errorf("%w (tried %d times)", err, d.breaks)
		}
		_ = d.now.Close() // it is broken
		header := map[string]string{"Range": "bytes=" + strconv.FormatInt(d.at, 10) + "-"}
		if d.version != "" {
			header["If-Match"] = d.version
		}
		a, err := d.bucket.do(d.ctx, request{method: http.MethodGet, name: d.name, header: header})
		if err != nil {
			d.now = io.NopCloser(strings.NewReader(""))
			return 0, err
		}
		d.now = a.ReadCloser
		if a.StatusCode != http.StatusPartialContent || a.ContentLength != d.bytes-d.at {
			return 0, fmt.Errorf("%s: asked for the bytes from %d, got %s of %d", d.name, d.at, a.Status, a.ContentLength)
		}
	}
}

func (d *download) Close() error { return d.now.Close() }

package store

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"hash"
	"io"
	"sort"
	"sync"
)

// A Body is the data of an upload: the concatenation of Pieces, with its length and SHA-256 checksum. The pieces
// must not be modified during the upload. The store is sent a checksum, and rejects data that does not match it.
type Body struct {
	Pieces [][]byte
	Bytes  int64
	SHA256 [sha256.Size]byte
}

// content is a request body that can be reread for each attempt.
type content struct {
	from   io.ReaderAt
	bytes  int64
	sha256 []byte // nil if not known
}

func (b Body) content() content {
	p := pieces{all: b.Pieces, ends: make([]int64, len(b.Pieces))}
	var end int64
	for i, piece := range b.Pieces {
		end += int64(len(piece))
		p.ends[i] = end
	}
	return content{p, b.Bytes, b.SHA256[:]}
}

// small wraps a short in-memory request body, such as the XML that completes a multipart upload, as a content.
func small(text []byte) content {
	sum := sha256.Sum256(text)
	return content{bytes.NewReader(text), int64(len(text)), sum[:]}
}

func (c content) reader() io.Reader { return io.NewSectionReader(c.from, 0, c.bytes) }

// digest hashes the content. It stops early if ctx is done.
func (c content) digest(ctx context.Context, h hash.Hash) ([]byte, error) {
	buffer := make([]byte, min(c.bytes, 128<<10))
	for at := int64(0); at < c.bytes; {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		p := buffer[:min(c.bytes-at, int64(len(buffer)))]
		if n, err := c.from.ReadAt(p, at); n < len(p) {
			return nil, fmt.Errorf("reading byte %d of %d to send: %w", at+int64(n), c.bytes, err)
		}
		h.Write(p)
		at += int64(len(p))
	}
	return h.Sum(nil), nil
}

// concurrentParts is the number of parts of an object that are uploaded concurrently, so that hashing and sending
// overlap.
const concurrentParts = 4

// inParts splits c into parts of size bytes and calls send for each. It enlarges the parts if their number would
// exceed the given limit. It returns the IDs that send returned, in part order.
func (c content) inParts(ctx context.Context, size, most int64, send func(ctx context.Context, i int, part content) (string, error)) ([]string, error) {
	size = max(size, (c.bytes+most-1)/most)
	names := make([]string, (c.bytes+size-1)/size)
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var senders sync.WaitGroup
	for first := range concurrentParts {
		senders.Go(func() {
			for i := first; i < len(names) && ctx.Err() == nil; i += concurrentParts {
				at := int64(i) * size
				n := min(size, c.bytes-at)
				var err error
				if names[i], err = send(ctx, i, content{from: io.NewSectionReader(c.from, at, n), bytes: n}); err != nil {
					fail(err)
				}
			}
		})
	}
	senders.Wait()
	return names, context.Cause(ctx)
}

// pieces implements io.ReaderAt over the concatenation of several slices.
type pieces struct {
	all  [][]byte
	ends []int64
}

func (p pieces) ReadAt(to []byte, at int64) (n int, err error) {
	for i := sort.Search(len(p.ends), func(i int) bool { return p.ends[i] > at }); n < len(to); i++ {
		if i == len(p.all) {
			return n, io.EOF
		}
		left := p.ends[i] - at - int64(n)
		n += copy(to[n:], p.all[i][int64(len(p.all[i]))-left:])
	}
	return n, nil
}

package server

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
)

// bodies manages the buffers that request bodies are read into. It limits both the size of each request and the
// total, so that no number of concurrent clients or connections can exhaust the server's memory.
type bodies struct {
	most int64 // limit on the total, in bytes
	each int64 // limit on one request after decompression, in bytes
	held atomic.Int64
	free sync.Pool // of *[]byte

	fitted sync.Once
	cause  string // the end of the message for a large body, if memory has lowered the limit
}

// requestGrowth is the memory that a request can take, as a multiple of its body. Two bytes of JSON become an 8-byte
// element, which is copied once, and the garbage collector lags behind.
const requestGrowth = 16

// fitBodies lowers the limits on request bodies to what the given memory allows. Only its first call has an effect,
// which must come after the models are loaded and before the first request.
func (s *Server) fitBodies(memory int64, limit string) {
	b := &s.bodies
	b.fitted.Do(func() {
		most := max(memory/requestGrowth, 2*maxPooled)
		if most >= b.most {
			return
		}
		b.most = most
		if each := most / 4 * 3; each < b.each { // a buffer grows by a quarter at a time
			b.each, s.config.Body, b.cause = each, each, ", because of the memory that "+limit+" leaves"
		}
	})
}

const (
	// maxPrealloc is the most bytes that are allocated up front on the basis of Content-Length.
	maxPrealloc = 64 << 10
	// maxPooled is the capacity of the largest buffer that is returned to the pool.
	maxPooled = 1 << 20
)

var errBodies = errors.New("too much request data is in flight: try again later")

// read reads and decompresses the body of r. The buffer is valid until the caller releases it with give. Until then
// the client's connection is marked busy, so that the connection limiter does not close it.
func (b *bodies) read(r *http.Request) (body []byte, give func(), err error) {
	return b.readUpTo(r, b.each)
}

// readUpTo is like bodies.read, but takes the size limit of the decompressed body as an argument, in bytes. Zero
// means no limit.
func (b *bodies) readUpTo(r *http.Request, each int64) (body []byte, give func(), err error) {
	encoding := r.Header.Get("Content-Encoding")
	from, err := decompress(encoding, r.Body)
	if err != nil {
		return nil, nil, err
	}
	p, _ := b.free.Get().(*[]byte)
	if p == nil || b.held.Load()+int64(cap(*p)) > b.most { // a smaller buffer may still fit
		p = new([]byte)
		*p = make([]byte, 0, min(max(r.ContentLength+1, 512), maxPrealloc))
	}
	body = (*p)[:0]
	held := int64(0)
	give = func() {
		if cap(body) <= maxPooled {
			*p = body
			b.free.Put(p)
		}
		b.held.Add(-held)
	}
	hold := func() bool {
		more := int64(cap(body)) - held
		held += more
		return b.held.Add(more) <= b.most
	}
	if !hold() {
		give()
		return nil, nil, errBodies
	}
	for {
		if len(body) == cap(body) {
			body = append(body, 0)[:len(body)]
			if !hold() {
				give()
				return nil, nil, errBodies
			}
		}
		n, err := from.Read(body[len(body):cap(body)])
		body = body[:len(body)+n]
		if each > 0 && int64(len(body)) > each {
			err = &http.MaxBytesError{Limit: each}
		}
		if errors.Is(err, io.EOF) {
			done, err := connFrom(r.Context()).markBusy()
			if err != nil {
				give()
				return nil, nil, err
			}
			release := give
			return body, func() { done(); release() }, nil
		}
		if large := (*http.MaxBytesError)(nil); errors.As(err, &large) {
			err = fmt.Errorf("%w: at most %d bytes are allowed%s", err, large.Limit, b.cause)
		}
		if err != nil {
			give()
			return nil, nil, encodingError(encoding, err)
		}
	}
}

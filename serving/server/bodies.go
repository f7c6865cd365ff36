package server

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
)

// bodies is the memory that requests are read into. There is a bound for each request and one
// for all: however many send at once, and over however many connections, the server lives.
type bodies struct {
	most int64 // of all
	each int64 // of a request, when it is unpacked
	held atomic.Int64
	free sync.Pool // of *[]byte
}

const (
	// promised is how many bytes are allocated because a header promises them.
	promised = 64 << 10
	// reused is how large a buffer is kept for another request.
	reused = 1 << 20
)

var errBodies = errors.New("too many bytes of requests are under way: try again later")

// read reads a request's body, into memory that may be used until give is called. Until then its
// client is attended.
func (b *bodies) read(r *http.Request) (body []byte, give func(), err error) {
	return b.readUpTo(r, b.each)
}

// readUpTo is read with a bound of its own for the request; 0 for none.
func (b *bodies) readUpTo(r *http.Request, each int64) (body []byte, give func(), err error) {
	encoding := r.Header.Get("Content-Encoding")
	from, err := unpacked(encoding, r.Body)
	if err != nil {
		return nil, nil, err
	}
	p, _ := b.free.Get().(*[]byte)
	if p == nil || b.held.Load()+int64(cap(*p)) > b.most { // there may be room for a small one
		p = new([]byte)
		*p = make([]byte, 0, min(max(r.ContentLength+1, 512), promised))
	}
	body = (*p)[:0]
	held := int64(0)
	give = func() {
		if cap(body) <= reused {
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
			done, err := met(r.Context()).attend()
			if err != nil {
				give()
				return nil, nil, err
			}
			release := give
			return body, func() { done(); release() }, nil
		}
		if large := (*http.MaxBytesError)(nil); errors.As(err, &large) {
			err = fmt.Errorf("%w: at most %d bytes are allowed", err, large.Limit)
		}
		if err != nil {
			give()
			return nil, nil, notPacked(encoding, err)
		}
	}
}

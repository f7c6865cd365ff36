package store

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"net/url"
	"sync"
	"time"
)

// What callers branch on, beside fs.ErrNotExist for an object that is not there.
var (
	// ErrChanged means that an object is not what the request was to replace.
	ErrChanged = errors.New("changed meanwhile")
	// ErrRefused means that the store knows the request and does not serve it: credentials,
	// rights, or the bucket's name.
	ErrRefused = errors.New("refused")
)

// Body is what is put, in pieces that stay as they are meanwhile. The store is told its
// digest, and refuses other bytes.
type Body struct {
	Pieces [][]byte
	Bytes  int64
	SHA256 [sha256.Size]byte
}

// request is one request, which can be sent several times.
type request struct {
	method string
	name   string // of an object; "" for the bucket
	query  url.Values
	header map[string]string
	body   Body
}

// answer is a response whose body is still to be read. Closing it ends the request.
type answer struct {
	*http.Response
	io.ReadCloser
}

var nothing = sha256.Sum256(nil)

// do sends a request until it is answered or it is of no use to go on. It returns the
// response of a success, which the caller closes.
func (b *Bucket) do(ctx context.Context, q request) (*answer, error) {
	if q.body.Pieces == nil {
		q.body.SHA256 = nothing
	}
	pause := b.policy.pause
	for try := 1; ; try++ {
		a, again, err := b.try(ctx, q)
		if err == nil {
			return a, nil
		}
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		if !again {
			return nil, err
		}
		if try == b.policy.tries {
			return nil, fmt.Errorf("%w (tried %d times)", err, try)
		}
		wait := time.NewTimer(pause/2 + rand.N(pause)) // so that ranks don't come back all at once
		select {
		case <-wait.C:
		case <-ctx.Done():
			wait.Stop()
			return nil, context.Cause(ctx)
		}
		pause = min(2*pause, b.policy.most)
	}
}

// try sends a request once. again says whether it may succeed another time.
func (b *Bucket) try(ctx context.Context, q request) (a *answer, again bool, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	w := &watch{cancel: cancel, idle: b.policy.idle}
	w.timer = time.AfterFunc(w.idle, func() {
		cancel(fmt.Errorf("nothing was sent or received for %v", w.idle))
	})
	defer func() {
		if err != nil {
			w.stop()
		}
	}()
	u := b.base
	if q.name != "" {
		u.Path += b.prefix + q.name
	}
	u.RawPath = escape(u.Path, true)
	u.RawQuery = canonicalQuery(q.query)
	r, err := http.NewRequestWithContext(ctx, q.method, u.String(), nil)
	if err != nil {
		return nil, false, err
	}
	if q.body.Bytes > 0 {
		out := &moving{Reader: q.body.reader(), watch: w, closed: make(chan struct{})}
		r.Body, r.ContentLength = out, q.body.Bytes
		defer func() { <-out.closed }() // until then it may be read from, whatever has been answered
	}
	for name, value := range q.header {
		r.Header.Set(name, value)
	}
	b.signer.sign(r, q.body.SHA256, time.Now())
	resp, err := b.client.Do(r)
	var text []byte // of what is no success
	if err == nil {
		w.moved()
		if resp.StatusCode/100 == 2 {
			return &answer{resp, &moving{Reader: resp.Body, Closer: resp.Body, watch: w, last: true}}, false, nil
		}
		defer resp.Body.Close() // only read from
		const most = 64 << 10
		if text, err = io.ReadAll(io.LimitReader(resp.Body, most)); err != nil {
			err = fmt.Errorf("%s, cut short: %w", resp.Status, err)
		}
	}
	if err != nil {
		if cause := context.Cause(ctx); cause != nil {
			err = cause
		}
		return nil, true, err
	}
	again, err = refusal(resp, text)
	return nil, again, err
}

// refusal turns a response that is no success into an error.
func refusal(resp *http.Response, text []byte) (again bool, err error) {
	var said struct{ Code, Message string }
	_ = xml.Unmarshal(text, &said) // there may be no text, or another: the status says enough
	err = fmt.Errorf("%s", resp.Status)
	if said.Code != "" {
		err = fmt.Errorf("%s: %s: %.200s", resp.Status, said.Code, said.Message)
	}
	switch code := resp.StatusCode; {
	case code == http.StatusNotFound && (said.Code == "" || said.Code == "NoSuchKey"): // else a bucket or a user is missing
		return false, fmt.Errorf("%w: %w", err, fs.ErrNotExist)
	case code == http.StatusPreconditionFailed:
		return false, fmt.Errorf("%w: %w", err, ErrChanged)
	case code == http.StatusConflict, code == http.StatusRequestTimeout, code == http.StatusTooManyRequests, said.Code == "RequestTimeout", said.Code == "SlowDown":
		return true, err
	case code == http.StatusNotImplemented:
		return false, errUnknown{err}
	case code >= 500:
		return true, err
	case code/100 == 3:
		if region := resp.Header.Get("X-Amz-Bucket-Region"); region != "" {
			err = fmt.Errorf("%w: the bucket is in %s: set AWS_REGION", err, region)
		}
	}
	return false, fmt.Errorf("%w: %w", err, ErrRefused)
}

// errUnknown is a request that a store does not know.
type errUnknown struct{ error }

func (e errUnknown) Unwrap() error { return e.error }

func (b Body) reader() io.Reader {
	readers := make([]io.Reader, len(b.Pieces))
	for i, p := range b.Pieces {
		readers[i] = bytes.NewReader(p)
	}
	return io.MultiReader(readers...)
}

// watch ends a try in which nothing moves.
type watch struct {
	cancel context.CancelCauseFunc
	timer  *time.Timer
	idle   time.Duration
}

func (w *watch) moved() { w.timer.Reset(w.idle) }

func (w *watch) stop() {
	w.timer.Stop()
	w.cancel(nil)
}

// moving is a body that tells the watch of every byte.
type moving struct {
	io.Reader
	io.Closer
	watch  *watch
	last   bool // the try ends with it
	once   sync.Once
	closed chan struct{} // by Close; nil where nobody waits
}

func (m *moving) Read(p []byte) (int, error) {
	n, err := m.Reader.Read(p)
	if n > 0 {
		m.watch.moved()
	}
	return n, err
}

func (m *moving) Close() (err error) {
	if m.Closer != nil {
		err = m.Closer.Close()
	}
	if m.closed != nil {
		m.once.Do(func() { close(m.closed) })
	}
	if m.last {
		m.watch.stop()
	}
	return err
}

package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/store/credentials"
)

// verb is what a request does, as permissions tell requests apart.
type verb int

const (
	reading verb = iota
	looking      // at an object's size and version
	writing
	listing
	removing
)

// request is one request, which can be sent several times.
type request struct {
	verb   verb
	method string
	key    string // of an object; for a list, the prefix
	query  url.Values
	header map[string]string
	body   content
	// decode reads the whole answer of a success. If it fails the request is sent again.
	decode func(text []byte) error
}

// call is do for a request whose answer has no body, or one that it decodes.
func (b *Bucket) call(ctx context.Context, q request) (*http.Response, error) {
	resp, err := b.do(ctx, q)
	if err != nil {
		return nil, err
	}
	return resp, resp.Body.Close()
}

// do sends a request until it is answered or it is of no use to go on. It returns the
// response of a success, whose body the caller closes.
func (b *Bucket) do(ctx context.Context, q request) (*http.Response, error) {
	source, pause, renewed := b.source.Cached(ctx, b.root), b.policy.pause, false
	for try := 1; ; try++ {
		var resp *http.Response
		secret, err := source.Get(ctx)
		if err == nil {
			resp, err = b.try(ctx, q, secret)
		}
		if err == nil {
			return resp, nil
		}
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		if errors.Is(err, credentials.ErrDenied) {
			return nil, fmt.Errorf("%w: %w", err, ErrRefused)
		}
		if r, ok := errors.AsType[*refusal](err); ok {
			if (r.cause == expired || r.cause == stranger || r.cause == unexplained) && !renewed && source.Reject(secret) {
				renewed = true
				continue
			}
			if r.cause == forbidden {
				source.Doubt(secret)
			}
			if r.cause != passing && r.cause != adapted {
				return nil, err
			}
		}
		if try >= b.policy.tries {
			return nil, fmt.Errorf("%w (tried %d times)", err, try)
		}
		select {
		case <-time.After(pause/2 + rand.N(pause)): // so that ranks don't come back all at once
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
		pause = min(2*pause, b.policy.most)
	}
}

// try sends a request once. An error that is no refusal may pass.
func (b *Bucket) try(ctx context.Context, q request, secret credentials.Secret) (_ *http.Response, err error) {
	ctx, w := newWatch(ctx, b.policy.idle)
	defer func() {
		if err != nil {
			err = cmp.Or(context.Cause(ctx), err)
			w.stop()
		}
	}()
	r, err := http.NewRequestWithContext(ctx, q.method, b.dialect.url(q), nil)
	if err != nil {
		return nil, err
	}
	r.URL.RawQuery = canonicalQuery(q.query)
	for name, value := range q.header {
		r.Header.Set(name, value)
	}
	r.ContentLength = q.body.bytes
	w.pause() // signing may hash a large body
	start, signed := time.Now(), b.now()
	if err := b.dialect.sign(r, q, secret); err != nil {
		return nil, err
	}
	w.moved()
	if q.body.bytes > 0 {
		out := &moving{Reader: q.body.reader(), watch: w, closed: make(chan struct{})}
		r.Body = out
		defer func() { <-out.closed }() // until then it may be read from, whatever has been answered
	}
	if q.body.bytes > 1<<20 { // a store that refuses in the middle of a body resets the connection, and its reason is lost
		r.Header.Set("Expect", "100-continue")
	}
	resp, err := b.client.RoundTrip(r) // unlike a Client it keeps the URL, and a SAS in that, out of errors
	if err != nil {
		return nil, err
	}
	w.moved()
	resp.Request = r
	body := resp.Body
	resp.Body = &moving{Reader: body, Closer: body, watch: w, last: true}
	success := resp.StatusCode/100 == 2
	// A web page is no proof that anything was stored. An object that is one has a version.
	page := isHTML(resp.Header.Get("Content-Type")) && resp.StatusCode != http.StatusNoContent &&
		(q.verb != reading && q.verb != looking || resp.Header.Get(b.kind.version) == "")
	if success && !page && q.decode == nil {
		return resp, nil
	}
	defer body.Close() // only read from
	const most = 16 << 20
	text, err := io.ReadAll(io.LimitReader(resp.Body, most))
	switch {
	case err != nil:
		return nil, fmt.Errorf("%s, cut short: %w", resp.Status, err)
	case isPage(text) || page && (q.method == http.MethodHead || success && len(text) > 0 && q.decode == nil):
		return nil, foreign(resp)
	case !success:
		return nil, b.refuse(q, resp, b.adaptClock(resp, signed, time.Since(start), b.dialect.fault(resp, text)), secret)
	case q.decode != nil:
		if err := q.decode(text); err != nil {
			return nil, fmt.Errorf("the answer of %s: %w", r.URL.Host, err)
		}
	}
	return resp, nil
}

func isHTML(contentType string) bool { return strings.HasPrefix(contentType, "text/html") }

// isPage looks at the text itself, because Google calls its plain refusals HTML.
func isPage(text []byte) bool { return isHTML(http.DetectContentType(text)) }

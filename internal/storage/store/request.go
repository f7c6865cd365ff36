package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/net/retry"
	"github.com/gorun-ml/gorun/internal/net/transfer"
	"github.com/gorun-ml/gorun/internal/storage/store/credentials"
)

// A verb classifies a request by the permission that it requires.
type verb int

const (
	reading  verb = iota
	statting      // get an object's size and version
	writing
	listing
	removing
)

// A request describes an API call. It can be sent more than once.
type request struct {
	verb   verb
	method string
	key    string // object key, or the prefix of a listing
	query  url.Values
	header map[string]string
	body   content
	// decode parses the body of a successful response. If it fails, the request is retried.
	decode func(text []byte) error
}

// call sends a request with retries, as [Bucket.do] does, and closes the response body. Use it if the response has
// no body or q.decode consumes it.
func (b *Bucket) call(ctx context.Context, q request) (*http.Response, error) {
	resp, err := b.do(ctx, q)
	if err != nil {
		return nil, err
	}
	return resp, resp.Body.Close()
}

// do sends a request, retrying until it succeeds, fails permanently or runs out of attempts. The caller must close
// the body of the returned response.
func (b *Bucket) do(ctx context.Context, q request) (*http.Response, error) {
	source, tries, renewed := b.source.Cached(ctx, b.root), 0, false
	var resp *http.Response
	backoff := retry.Backoff{First: b.policy.pause, Max: b.policy.maxPause, Jitter: true}
	err := backoff.Do(ctx, func(int) (again bool, err error) {
		for { // repeats at once after renewing the credentials
			tries++
			secret, err := source.Get(ctx)
			if err == nil {
				resp, err = b.try(ctx, q, secret)
			}
			switch {
			case err == nil:
				return false, nil
			case ctx.Err() != nil:
				return false, context.Cause(ctx)
			case errors.Is(err, credentials.ErrDenied):
				return false, fmt.Errorf("%w: %w", err, ErrRefused)
			}
			if r, ok := errors.AsType[*responseError](err); ok {
				if (r.cause == expired || r.cause == unauthenticated || r.cause == unexplained) && !renewed && source.Reject(secret) {
					renewed = true
					continue
				}
				if r.cause == forbidden {
					source.Doubt(secret)
				}
				if r.cause != transient && r.cause != adapted {
					return false, err
				}
			}
			return tries < b.policy.tries, fmt.Errorf("%w (tried %d times)", err, tries)
		}
	})
	return resp, err
}

// try sends a request once. Any error other than a responseError may be transient.
func (b *Bucket) try(ctx context.Context, q request, secret credentials.Secret) (_ *http.Response, err error) {
	ctx, w := transfer.NewWatchdog(ctx, b.policy.idle, fmt.Errorf("nothing was sent or received for %v", b.policy.idle))
	defer func() {
		if err != nil {
			err = cmp.Or(context.Cause(ctx), err)
			w.Stop()
		}
	}()
	r, err := http.NewRequestWithContext(ctx, q.method, b.protocol.url(q), nil)
	if err != nil {
		return nil, err
	}
	r.URL.RawQuery = canonicalQuery(q.query)
	for name, value := range q.header {
		r.Header.Set(name, value)
	}
	r.ContentLength = q.body.bytes
	w.Pause() // signing may hash a large body
	start, signed := time.Now(), b.now()
	if err := b.protocol.sign(r, q, secret); err != nil {
		return nil, err
	}
	w.Reset()
	if q.body.bytes > 0 {
		closed := make(chan struct{})
		r.Body = hookedBody{w.Watch(io.NopCloser(q.body.reader())), sync.OnceFunc(func() { close(closed) })}
		defer func() { <-closed }() // the transport may read the body until it closes it, even after the response
	}
	if q.body.bytes > 1<<20 { // a store that rejects a request mid-body resets the connection, which loses the reason
		r.Header.Set("Expect", "100-continue")
	}
	resp, err := b.client.RoundTrip(r) // unlike http.Client, RoundTrip keeps the URL, which may contain a SAS, out of errors
	if err != nil {
		return nil, err
	}
	w.Reset()
	resp.Request = r
	body := resp.Body
	resp.Body = hookedBody{w.Watch(body), w.Stop}
	success := resp.StatusCode/100 == 2
	// An HTML response does not prove that anything was stored. A stored HTML object is recognized by its version
	// header.
	page := isHTML(resp.Header.Get("Content-Type")) && resp.StatusCode != http.StatusNoContent &&
		(q.verb != reading && q.verb != statting || resp.Header.Get(b.kind.version) == "")
	if success && !page && q.decode == nil {
		return resp, nil
	}
	defer body.Close() // read-only
	const most = 16 << 20
	text, err := io.ReadAll(io.LimitReader(resp.Body, most))
	switch {
	case err != nil:
		return nil, fmt.Errorf("%s, truncated: %w", resp.Status, err)
	case isPage(text) || page && (q.method == http.MethodHead || success && len(text) > 0 && q.decode == nil):
		return nil, webPageError(resp)
	case !success:
		return nil, b.errorFor(q, resp, b.adaptClock(resp, signed, time.Since(start), b.protocol.fault(resp, text)), secret)
	case q.decode != nil:
		if err := q.decode(text); err != nil {
			return nil, fmt.Errorf("the response from %s: %w", r.URL.Host, err)
		}
	}
	return resp, nil
}

func isHTML(contentType string) bool { return strings.HasPrefix(contentType, "text/html") }

// isPage reports whether a response body is an HTML page. It inspects the content, because Google labels its
// plain-text errors as HTML.
func isPage(text []byte) bool { return isHTML(http.DetectContentType(text)) }

package hub

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/net/retry"
	"github.com/gorun-ml/gorun/internal/net/transfer"
)

// client is an HTTP client for the Hugging Face Hub.
type client struct {
	settings
	http *http.Client
	logf func(format string, args ...any)
}

func newClient(s settings, say func(format string, args ...any)) *client {
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableCompression: true}
	return &client{settings: s, logf: say, http: &http.Client{Transport: transport, CheckRedirect: func(next *http.Request, via []*http.Request) error {
		// net/http would pass the token on to subdomains and to other ports.
		if next.URL.Scheme != s.endpoint.Scheme || next.URL.Host != s.endpoint.Host {
			next.Header.Del("Authorization")
		}
		// The hub's redirect describes a large file. The storage backend that it points to reports different
		// digests.
		if h := next.Response.Header; next.Method == http.MethodHead && h.Get("X-Linked-Etag") != "" && h.Get("X-Linked-Size") != "" {
			return http.ErrUseLastResponse
		}
		if len(via) >= 10 {
			return errors.New("too many redirects")
		}
		return nil
	}}}
}

// transient is an error after which a retry may succeed.
type transient struct {
	error
	wait     time.Duration // the delay that the hub requested
	limited  bool          // the hub's rate limit was reached
	advanced bool          // the attempt got further than all earlier attempts
}

// errUnavailable means that a request to the Hugging Face Hub failed on every attempt, with errors that may be
// temporary.
var errUnavailable = errors.New("the hub is unavailable")

// retry calls attempt until it succeeds, fails permanently, or fails too many times in a row.
func (c *client) retry(ctx context.Context, attempt func() error) error {
	backoff := retry.Backoff{First: c.pause / 2} // the first delay follows an attempt that advanced
	var waited time.Duration                     // at the hub's request
	for failures := 1; ; failures++ {
		err := attempt()
		var t *transient
		if err != nil && ctx.Err() != nil {
			return context.Cause(ctx)
		} else if !errors.As(err, &t) {
			return err
		}
		if t.advanced {
			failures, waited = 0, 0
		}
		switch waited += t.wait; {
		case t.limited && (failures >= c.attempts || waited > longestLimit):
			return fmt.Errorf("%w at %s: %s", ErrRateLimit, c.endpoint.Host, c.higherLimit())
		case failures >= c.attempts:
			return fmt.Errorf("%w (%s: %w): try again, or check the network, HTTPS_PROXY and HF_ENDPOINT", errUnavailable, c.endpoint.Host, t.error)
		case t.limited && t.wait > transfer.ReportEvery:
			c.logf("%v: waiting %v; %s", ErrRateLimit, t.wait, c.higherLimit())
		}
		if err := retry.Sleep(ctx, max(backoff.Delay(failures+1), t.wait)); err != nil {
			return err
		}
	}
}

// doRequest makes one request for the bytes from the given offset, and passes the response to use. It cancels the
// request if the hub sends nothing for c.stall.
func (c *client) doRequest(ctx context.Context, method, path string, from int64, use func(*http.Response) error) error {
	ctx, watchdog := transfer.NewWatchdog(ctx, c.stall, fmt.Errorf("no response for %v", c.stall))
	defer watchdog.Stop()
	request, err := http.NewRequestWithContext(ctx, method, c.endpoint.String()+path, nil)
	if err != nil {
		return withoutAddress(err)
	}
	request.Header.Set("User-Agent", "gorun")
	request.Header.Set("Accept-Encoding", "identity")
	if c.token != "" {
		request.Header.Set("Authorization", "Bearer "+c.token)
	}
	if from > 0 {
		request.Header.Set("Range", fmt.Sprintf("bytes=%d-", from))
	}
	answer, err := c.http.Do(request)
	if err != nil {
		return &transient{error: cmp.Or(context.Cause(ctx), withoutAddress(err))}
	}
	defer answer.Body.Close()
	if answer.StatusCode >= 400 {
		return c.statusError(answer)
	}
	answer.Body = timeoutBody{answer.Body, ctx, watchdog}
	return use(answer)
}

// withoutAddress removes the URL from an error, because a signed URL is a secret.
func withoutAddress(err error) error {
	if u := (*url.Error)(nil); errors.As(err, &u) {
		return u.Err
	}
	return err
}

// timeoutBody is a response body whose reads have a timeout, and whose errors are transient.
type timeoutBody struct {
	io.ReadCloser
	ctx      context.Context
	watchdog *transfer.Watchdog
}

func (w timeoutBody) Read(p []byte) (int, error) {
	w.watchdog.Reset()
	n, err := w.ReadCloser.Read(p)
	w.watchdog.Pause()
	if err != nil && err != io.EOF {
		err = &transient{error: cmp.Or(context.Cause(w.ctx), err)}
	}
	return n, err
}

// statusError converts an HTTP status of 400 or more to an error for the user.
func (c *client) statusError(answer *http.Response) error {
	status := fmt.Sprintf("%d %s", answer.StatusCode, http.StatusText(answer.StatusCode))
	remedy := "set HF_TOKEN"
	if c.token != "" {
		remedy = "check that your token has read access and has not expired (hf auth login renews it)"
	}
	retryAfter := retry.ParseAfter(answer.Header.Get("Retry-After"), time.Now())
	switch code, n := answer.Header.Get("X-Error-Code"), answer.StatusCode; {
	case n == http.StatusTooManyRequests:
		return &transient{error: errors.New(status), limited: true, wait: max(retryAfter, windowEnd(answer.Header))}
	case n == http.StatusRequestTimeout || n >= 500:
		return &transient{error: errors.New(status), wait: min(retryAfter, retry.MaxRequested)}
	case code == "GatedRepo":
		return fmt.Errorf("it is gated: accept its terms on its page at %s, and %s", c.endpoint.Host, remedy)
	case code == "RevisionNotFound":
		return errors.New("the hub has no such revision: @ must be followed by a branch, a tag or a commit")
	case code == "EntryNotFound":
		return errors.New("the file is missing on the hub: contact the model's owner")
	case n == http.StatusUnauthorized || n == http.StatusForbidden || n == http.StatusNotFound:
		return fmt.Errorf("there is no such directory, and %s returned %s: check the name; if the model is private, %s", c.endpoint.Host, status, remedy)
	}
	return fmt.Errorf("%s returned %s: check HF_ENDPOINT", c.endpoint.Host, status)
}

// list returns the commit that a revision resolves to, and the names of its files.
func (c *client) list(ctx context.Context, m model) (commit string, names []string, err error) {
	var info struct {
		Commit string `json:"sha"`
		Files  []struct {
			Name string `json:"rfilename"`
		} `json:"siblings"`
	}
	err = c.retry(ctx, func() error {
		return c.doRequest(ctx, http.MethodGet, "/api/models/"+m.id+"/revision/"+url.PathEscape(m.revision), 0, func(answer *http.Response) error {
			text, err := io.ReadAll(io.LimitReader(answer.Body, 32<<20))
			if err == nil && (json.Unmarshal(text, &info) != nil || !isHex(info.Commit, 40)) {
				return fmt.Errorf("%s did not return a valid hub response: check HF_ENDPOINT and HTTPS_PROXY", c.endpoint.Host)
			}
			return err
		})
	})
	for _, f := range info.Files {
		names = append(names, f.Name)
	}
	return info.Commit, names, err
}

// A remote describes one file of a model on the Hugging Face Hub.
type remote struct {
	name, path string
	digest     string // the SHA-256 of a large file, and git's SHA-1 of a small one
	size       int64
}

// describe requests a file's size and digest.
func (c *client) describe(ctx context.Context, id, commit, name string) (remote, error) {
	f := remote{name: name, path: (&url.URL{Path: "/" + id + "/resolve/" + commit + "/" + name}).EscapedPath()}
	err := c.retry(ctx, func() error {
		return c.doRequest(ctx, http.MethodHead, f.path, 0, func(answer *http.Response) (err error) {
			h := answer.Header
			f.digest = strings.Trim(strings.TrimPrefix(cmp.Or(h.Get("X-Linked-Etag"), h.Get("Etag")), "W/"), `"`)
			f.size, err = strconv.ParseInt(cmp.Or(h.Get("X-Linked-Size"), h.Get("Content-Length")), 10, 50)
			if err != nil || f.size < 0 || !isHex(f.digest, 40) && !isHex(f.digest, 64) {
				return fmt.Errorf("%s returned no size or checksum: check HF_ENDPOINT and HTTPS_PROXY", c.endpoint.Host)
			}
			return nil
		})
	})
	return f, err
}

//go:build !train

package credentials

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
)

// exchange is the HTTP client of a vendor's library during one refresh. It gives the library's
// requests the store's transport and time limit. It also remembers why a request failed, because
// the libraries' errors quote whole responses, which may repeat a secret.
type exchange struct {
	host   Host
	ctx    context.Context
	offEC2 bool // EC2's metadata service must not be asked

	mu      sync.Mutex
	answers int   // successful ones
	failure error // of the last request
}

// Do is for Amazon's SDK.
func (e *exchange) Do(r *http.Request) (*http.Response, error) { return e.RoundTrip(r) }

// RoundTrip returns an error for every status but a success.
func (e *exchange) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := e.send(r)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.failure = err
	if err == nil {
		e.answers++
	}
	return resp, err
}

func (e *exchange) send(r *http.Request) (*http.Response, error) {
	r = r.Clone(e.ctx) // not all requests of x/oauth2 have a context
	var body []byte
	if r.Body != nil {
		var err error
		body, err = io.ReadAll(r.Body)
		if err = errors.Join(err, r.Body.Close()); err != nil {
			return nil, err
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
	}
	if host := r.URL.Hostname(); e.offEC2 && ("http://"+host == linkLocal || host == "fd00:ec2::254") {
		return nil, denied{errors.New("it needs EC2's metadata service, and this machine is not on EC2, or AWS_EC2_METADATA_DISABLED is set")}
	}
	var secrets []string
	form, _ := url.ParseQuery(string(body)) // another kind of body has no fields
	for _, fields := range []map[string][]string{form, r.Header} {
		for name, values := range fields {
			if isSecret(name) {
				secrets = append(secrets, strings.TrimPrefix(values[0], "Bearer "))
			}
		}
	}
	resp, text, err := e.host.send(r, secrets...)
	if err != nil {
		return nil, err
	}
	resp.Body = io.NopCloser(bytes.NewReader(text))
	return resp, nil
}

// isSecret reports whether a header or form field of this name holds a secret.
func isSecret(name string) bool {
	name = strings.ToLower(name)
	return name == "authorization" || name == "assertion" || strings.HasSuffix(name, "token") || strings.HasSuffix(name, "secret")
}

// explain replaces a library's error by that of the request that failed. If none did, the user's files are at fault.
func (e *exchange) explain(err error) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case e.ctx.Err() != nil:
		return context.Cause(e.ctx)
	case e.failure != nil:
		return e.failure
	}
	return denied{errors.New(Line([]string{err.Error()}))}
}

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

// An exchange is the HTTP client that a cloud vendor's library uses during one refresh of credentials. It applies
// the store's transport and timeout to the library's requests. It also records why a request failed, because the
// libraries' errors quote whole responses, which may contain a secret.
type exchange struct {
	host   Host
	ctx    context.Context
	offEC2 bool // the EC2 metadata service must not be queried

	mu      sync.Mutex
	answers int   // number of successful responses
	failure error // of the last request
}

// Do implements the AWS SDK's HTTP client interface.
func (e *exchange) Do(r *http.Request) (*http.Response, error) { return e.RoundTrip(r) }

// RoundTrip sends a request on behalf of a cloud vendor's SDK, and records whether it failed. It returns an error
// for any status other than 2xx.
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
		return nil, denied{errors.New("requires the EC2 metadata service, but this machine is not on EC2 or AWS_EC2_METADATA_DISABLED is set")}
	}
	var secrets []string
	form, _ := url.ParseQuery(string(body)) // a body that is not a form yields no fields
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

// explain converts an error from the vendor's library to one that is safe to show. If a request failed, it returns
// that request's error. Otherwise the user's credential files are at fault, and the result matches ErrDenied.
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

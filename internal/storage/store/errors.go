package store

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"time"

	"github.com/gorun-ml/gorun/internal/net/retry"
	"github.com/gorun-ml/gorun/internal/storage/store/credentials"
)

// Errors that callers can test for, in addition to fs.ErrNotExist for a missing object.
var (
	// ErrChanged means that an object's version is not the expected one.
	ErrChanged = errors.New("modified concurrently")
	// ErrRefused means that the store rejected the request because of credentials, permissions or the bucket name.
	ErrRefused = errors.New("refused")

	errUnsupported = errors.New("not supported")
)

// A cause classifies a failed request independently of the provider.
type cause int

const (
	other           cause = iota
	transient             // the store is busy, or data was corrupted in transit
	adapted               // the next attempt uses a corrected region, host, time or checksum
	missing               // the object is missing, but the bucket exists
	changed               // a precondition failed
	expired               // the credentials have expired
	unauthenticated       // the credentials are invalid
	forbidden             // the credentials are valid but lack a permission
	unexplained           // one of the previous three; a response to HEAD has no body to say which
	unsupported
)

// A fault is an object store's error response, decoded into a provider-independent cause and the store's own code
// and message.
type fault struct {
	cause         cause
	code, message string
}

// byStatus returns the cause for an HTTP status, for use when the store's error code is no more specific.
func byStatus(status int) cause {
	switch {
	case status == http.StatusUnauthorized:
		return unauthenticated
	case status == http.StatusForbidden:
		return forbidden
	case status == http.StatusPreconditionFailed:
		return changed
	case status == http.StatusNotImplemented:
		return unsupported
	case status >= 500, status == http.StatusRequestTimeout, status == http.StatusTooManyRequests:
		return transient
	}
	return other
}

// adaptClock corrects the bucket's clock skew from the Date header of an error response, if the request's signing
// time was far from that date. Stores reject a skew of 15 minutes or more, and Date is accurate to a second.
func (b *Bucket) adaptClock(resp *http.Response, signed time.Time, took time.Duration, f fault) fault {
	const tolerance = 4 * time.Minute
	theirs, err := http.ParseTime(resp.Header.Get("Date"))
	if status := resp.StatusCode; err != nil || status != http.StatusBadRequest && status != http.StatusForbidden {
		return f
	}
	if theirs.Before(signed.Add(-tolerance)) || theirs.After(signed.Add(took+tolerance)) {
		b.skew.Store(int64(time.Until(theirs)))
		f.cause, f.message = adapted, fmt.Sprintf("this machine's clock is off by %v", time.Until(theirs).Abs().Round(time.Second))
	}
	return f
}

// A responseError is the error for a request that the store rejected. Its cause determines whether the request is
// retried.
type responseError struct {
	cause cause
	error
}

func (r *responseError) Unwrap() error { return r.error }

// errorFor returns an error that describes a store's response and what the user can do about it.
func (b *Bucket) errorFor(q request, resp *http.Response, f fault, s credentials.Secret) error {
	sas, _ := url.ParseQuery(s.SAS) // it was parsed before
	summary := credentials.Line([]string{resp.Status, f.code, f.message}, s.Key, s.Token, sas.Get("sig"))
	if f.cause == missing && q.verb == writing && q.header["If-Match"] != "" {
		f.cause = changed
	} else if f.cause == missing && (q.verb == writing || q.verb == listing) {
		f.cause = other // writes and listings need no existing object
	}
	var err error
	switch f.cause {
	case transient, adapted:
		err = retry.After(errors.New(summary), resp.Header.Get("Retry-After"))
	case missing:
		err = fmt.Errorf("%s: %w", summary, fs.ErrNotExist)
	case changed:
		err = fmt.Errorf("%s: %w", summary, ErrChanged)
	case unsupported:
		err = fmt.Errorf("%s: %w", summary, errUnsupported)
	case expired:
		err = fmt.Errorf("%s: %w: renew %s", summary, ErrRefused, b.source.Name)
	case unauthenticated:
		err = fmt.Errorf("%s: %w: check %s", summary, ErrRefused, b.source.Name)
	case forbidden, unexplained:
		need := "needs"
		if f.cause == unexplained {
			need = "is not valid, or needs"
		}
		err = fmt.Errorf("%s: %w: %s %s %s on %s/%s", summary, ErrRefused, b.source.Name, need, b.kind.actions[q.verb], b.root, q.key)
	default:
		err = fmt.Errorf("%s: %w", summary, ErrRefused)
		if resp.StatusCode == http.StatusNotFound {
			err = fmt.Errorf("%w: check the name of %s, or create the bucket", err, b.root)
		}
	}
	return &responseError{f.cause, err}
}

// webPageError returns the error for an HTML response. Its status says nothing about objects: a 404 must not be
// taken for "no checkpoint yet". Its body is omitted, because such pages echo the URL.
func webPageError(resp *http.Response) error {
	summary := fmt.Sprintf("%s: %s returned a web page, not an object store response", credentials.Line([]string{resp.Status}), resp.Request.URL.Host)
	if byStatus(resp.StatusCode) == transient {
		return &responseError{transient, retry.After(errors.New(summary), resp.Header.Get("Retry-After"))}
	}
	return &responseError{other, fmt.Errorf("%s: %w: check the endpoint, HTTPS_PROXY and NO_PROXY", summary, ErrRefused)}
}

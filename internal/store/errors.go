package store

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"time"

	"github.com/gorun-ml/gorun/internal/store/credentials"
)

// What callers branch on, beside fs.ErrNotExist for an object that is not there.
var (
	// ErrChanged means that an object is not what the request was to replace.
	ErrChanged = errors.New("changed meanwhile")
	// ErrRefused means that the store knows the request and does not serve it: credentials,
	// rights, or the bucket's name.
	ErrRefused = errors.New("refused")

	errUnsupported = errors.New("not supported")
)

// cause is why a request has failed, in the same terms for all stores.
type cause int

const (
	other       cause = iota
	passing           // the store is busy, or bytes were damaged on their way
	adapted           // the next try differs as the store wants it: in region, host, time or checksum
	missing           // the object, and not its bucket
	changed           // a condition does not hold
	expired           // the credentials
	stranger          // the credentials are wrong
	forbidden         // the credentials are right, and lack a permission
	unexplained       // one of the last three: an answer to HEAD has no text
	unsupported
)

// fault is a store's answer that is no success.
type fault struct {
	cause         cause
	code, message string
}

// byStatus is what a status means where a store's own code says no more.
func byStatus(status int) cause {
	switch {
	case status == http.StatusUnauthorized:
		return stranger
	case status == http.StatusForbidden:
		return forbidden
	case status == http.StatusPreconditionFailed:
		return changed
	case status == http.StatusNotImplemented:
		return unsupported
	case status >= 500, status == http.StatusRequestTimeout, status == http.StatusTooManyRequests:
		return passing
	}
	return other
}

// adaptClock sets the bucket's clock by a refusal's Date, if the request was signed with a time that
// is far from it. Stores refuse from 15 minutes on, and Date is good to a second.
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

// refusal is a fault as an error.
type refusal struct {
	cause cause
	error
}

func (r *refusal) Unwrap() error { return r.error }

// refuse says what a store has answered, and what the user can do about it.
func (b *Bucket) refuse(q request, resp *http.Response, f fault, s credentials.Secret) error {
	sas, _ := url.ParseQuery(s.SAS) // it was parsed before
	said := credentials.Line([]string{resp.Status, f.code, f.message}, s.Key, s.Token, sas.Get("sig"))
	if f.cause == missing && q.verb == writing && q.header["If-Match"] != "" {
		f.cause = changed
	} else if f.cause == missing && (q.verb == writing || q.verb == listing) {
		f.cause = other // these need no object
	}
	var err error
	switch f.cause {
	case passing, adapted:
		err = errors.New(said)
	case missing:
		err = fmt.Errorf("%s: %w", said, fs.ErrNotExist)
	case changed:
		err = fmt.Errorf("%s: %w", said, ErrChanged)
	case unsupported:
		err = fmt.Errorf("%s: %w", said, errUnsupported)
	case expired:
		err = fmt.Errorf("%s: %w: renew %s", said, ErrRefused, b.source.Name)
	case stranger:
		err = fmt.Errorf("%s: %w: check %s", said, ErrRefused, b.source.Name)
	case forbidden, unexplained:
		need := "needs"
		if f.cause == unexplained {
			need = "is not valid, or needs"
		}
		err = fmt.Errorf("%s: %w: %s %s %s on %s/%s", said, ErrRefused, b.source.Name, need, b.kind.actions[q.verb], b.root, q.key)
	default:
		err = fmt.Errorf("%s: %w", said, ErrRefused)
		if resp.StatusCode == http.StatusNotFound {
			err = fmt.Errorf("%w: check the name of %s, or create the bucket", err, b.root)
		}
	}
	return &refusal{f.cause, err}
}

// foreign is the error for a web page. Its status says nothing about objects: 404 is not "no
// checkpoint yet". Its text is left out, because such pages repeat the URL.
func foreign(resp *http.Response) error {
	said := fmt.Sprintf("%s: %s answers with a web page, not as an object store", credentials.Line([]string{resp.Status}), resp.Request.URL.Host)
	if byStatus(resp.StatusCode) == passing {
		return &refusal{passing, errors.New(said)}
	}
	return &refusal{other, fmt.Errorf("%s: %w: check the endpoint, HTTPS_PROXY and NO_PROXY", said, ErrRefused)}
}

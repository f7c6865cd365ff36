// Package credentials finds the cloud credentials that a platform provides to a process, and refreshes them before
// they expire. Finding them makes no requests. Errors never contain a secret.
package credentials

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/net/retry"
)

const (
	// refreshMargin is how long before expiry credentials are refreshed.
	refreshMargin = 5 * time.Minute
	// minRefreshInterval is the minimum time between refreshes of credentials that are still valid.
	minRefreshInterval = 10 * time.Second
	// propagationTimeout is how long to retry a rejected credentials request if the cause may be a newly created
	// cloud identity that has not propagated yet. Azure recommends at least 70 s.
	propagationTimeout = 75 * time.Second
)

// ErrDenied means that credentials could not be obtained and that retrying won't help: the user must fix the
// configuration or the permissions.
var ErrDenied = errors.New("denied")

// denied marks an error as ErrDenied without changing its text.
type denied struct{ error }

func (d denied) Unwrap() []error { return []error{d.error, ErrDenied} }

// pending wraps a rejection from a credential service that may be temporary, because the service also returns it
// while a new identity is propagating.
type pending struct{ error }

// A Secret authenticates requests. The zero value means anonymous access.
type Secret struct {
	ID      string    // AWS access key ID
	Key     string    // signs requests: an AWS secret key, or the bytes of an Azure account key
	Token   string    // a bearer token, or an AWS session token
	SAS     string    // an Azure shared access signature, as the query of a URL
	Expires time.Time // zero if unknown
}

// String returns a placeholder, so that printing a Secret never reveals it.
func (Secret) String() string { return "(secret)" }

func (s Secret) expired(now time.Time) bool { return !s.Expires.IsZero() && !now.Before(s.Expires) }

// A Source provides up-to-date credentials. It is safe for concurrent use.
type Source struct {
	Name string // for messages: "the role in AWS_ROLE_ARN"

	fetch func(context.Context) (Secret, error) // nil if the secret never changes
	turn  chan struct{}                         // held by the one goroutine that refreshes
	files [sha256.Size]byte                     // checksum of the files that fetch reads, taken when the source was created

	mu     sync.Mutex
	secret Secret
	due    time.Time // time of the next refresh; zero if there is no usable secret
}

func fixed(name string, s Secret) *Source { return &Source{Name: name, secret: s} }

// Anonymous returns a source without credentials, for public buckets, if the named variable is true. Otherwise it
// returns nil.
func (h Host) Anonymous(variable string) (*Source, error) {
	if on, err := h.Flag(variable); !on {
		return nil, err
	}
	return fixed("an anonymous user ("+variable+" is set)", Secret{}), nil
}

func refreshed(name string, fetch func(context.Context) (Secret, error)) *Source {
	return &Source{Name: name, fetch: fetch, turn: make(chan struct{}, 1)}
}

// Get returns credentials, refreshing them first if that is due. While the old credentials are valid, a failed
// refresh is not an error, and other callers don't wait for the refresh.
func (s *Source) Get(ctx context.Context) (Secret, error) {
	if s.fetch == nil {
		if s.secret.expired(time.Now()) {
			return Secret{}, denied{fmt.Errorf("%s expired at %s: get a new one", s.Name, s.secret.Expires.UTC().Format(time.RFC3339))}
		}
		return s.secret, nil
	}
	start := time.Now()
	var secret Secret
	err := retry.Backoff{First: time.Second, Max: minRefreshInterval}.Do(ctx, func(int) (again bool, err error) {
		secret, err = s.getOnce(ctx)
		p, isPending := errors.AsType[pending](err)
		switch {
		case !isPending:
			return false, err
		case time.Since(start) >= propagationTimeout:
			return false, denied{fmt.Errorf("%v (tried for %v)", err, propagationTimeout)}
		}
		return true, p.error
	})
	if err != nil {
		return Secret{}, err
	}
	return secret, nil
}

func (s *Source) getOnce(ctx context.Context) (Secret, error) {
	secret, fresh, valid := s.current()
	if fresh {
		return secret, nil
	}
	select {
	case s.turn <- struct{}{}:
	default:
		if valid {
			return secret, nil
		}
		select {
		case s.turn <- struct{}{}:
		case <-ctx.Done():
			return Secret{}, context.Cause(ctx)
		}
	}
	defer func() { <-s.turn }()
	if secret, fresh, _ = s.current(); fresh {
		return secret, nil
	}
	return s.refresh(ctx)
}

func (s *Source) current() (secret Secret, fresh, valid bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := wallClock()
	valid = !s.due.IsZero() && !s.secret.expired(now)
	return s.secret, valid && now.Before(s.due), valid
}

func (s *Source) refresh(ctx context.Context) (Secret, error) {
	next, err := s.fetch(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	now := wallClock()
	switch {
	case err == nil && next.Expires.IsZero():
		s.secret, s.due = next, now.Add(refreshMargin)
	case err == nil:
		life := next.Expires.Sub(now)
		s.secret, s.due = next, now.Add(max(life-refreshMargin, life/2, minRefreshInterval))
	case !s.due.IsZero() && !s.secret.expired(now):
		s.due = now.Add(minRefreshInterval)
	default:
		return Secret{}, fmt.Errorf("no credentials from %s: %w", s.Name, err)
	}
	return s.secret, nil
}

// Reject records that an object store rejected the credentials was, which came from Get, so that the next Get
// refreshes them. It reports whether s can refresh its credentials at all, and thus whether a retry may help.
func (s *Source) Reject(was Secret) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.secret == was {
		s.due = time.Time{}
	}
	return s.fetch != nil
}

// Doubt records that an object store denied a permission to the credentials was, which came from Get, and schedules
// an early refresh. New credentials may have the permission, for example after group memberships change or sessions
// are revoked.
func (s *Source) Doubt(was Secret) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if soon := wallClock().Add(minRefreshInterval); s.secret == was && s.due.After(soon) {
		s.due = soon
	}
}

// wallClock returns the time without its monotonic reading, because the monotonic clock stops while a machine is
// suspended.
func wallClock() time.Time { return time.Now().Round(0) }

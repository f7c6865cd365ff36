// Package credentials finds a process's credentials for a cloud, as its platform gives them, and
// refreshes them before they expire. Finding them sends nothing. No error contains a secret.
package credentials

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"sync"
	"time"
)

const (
	// early is how long before they expire credentials are refreshed.
	early = 5 * time.Minute
	// rest is the least time between refreshes of credentials that still work.
	rest = 10 * time.Second
	// settling is how long a pending refusal is retried. Azure asks for at least 70 s.
	settling = 75 * time.Second
)

// ErrDenied means that asking again won't help: the user has to fix something.
var ErrDenied = errors.New("denied")

// denied marks an error as ErrDenied and leaves its text alone.
type denied struct{ error }

func (d denied) Unwrap() []error { return []error{d.error, ErrDenied} }

// pending is a refusal that issuers also give while a new identity propagates.
type pending struct{ error }

// Secret is what proves whose request it is. The zero value is nobody's.
type Secret struct {
	ID      string    // of an AWS access key
	Key     string    // signs requests: an AWS secret key, or the bytes of an Azure account key
	Token   string    // a bearer token, or an AWS session token
	SAS     string    // an Azure shared access signature, as the query of a URL
	Expires time.Time // zero if unknown
}

// String keeps a secret out of whatever prints it.
func (Secret) String() string { return "(secret)" }

func (s Secret) expired(now time.Time) bool { return !s.Expires.IsZero() && !now.Before(s.Expires) }

// Source hands out current credentials. Several goroutines may use it.
type Source struct {
	Name string // for messages: "the role in AWS_ROLE_ARN"

	fetch func(context.Context) (Secret, error) // nil where the secret never changes
	turn  chan struct{}                         // held by the one goroutine that refreshes
	files [sha256.Size]byte                     // digest of the files that fetch reads, when the source was made

	mu     sync.Mutex
	secret Secret
	due    time.Time // of the next refresh; zero where there is no secret to use
}

func fixed(name string, s Secret) *Source { return &Source{Name: name, secret: s} }

// Anonymous returns a source without credentials, for public buckets, if a variable asks for it.
// Otherwise it returns nil.
func (h Host) Anonymous(variable string) (*Source, error) {
	if on, err := h.Flag(variable); !on {
		return nil, err
	}
	return fixed("an anonymous user ("+variable+" is set)", Secret{}), nil
}

func refreshed(name string, fetch func(context.Context) (Secret, error)) *Source {
	return &Source{Name: name, fetch: fetch, turn: make(chan struct{}, 1)}
}

// Get returns credentials, and refreshes them first if that is due. While the old ones are
// valid, a refresh that fails is no error, and other callers don't wait for it.
func (s *Source) Get(ctx context.Context) (Secret, error) {
	if s.fetch == nil {
		if s.secret.expired(time.Now()) {
			return Secret{}, denied{fmt.Errorf("%s expired at %s: get a new one", s.Name, s.secret.Expires.UTC().Format(time.RFC3339))}
		}
		return s.secret, nil
	}
	start := time.Now()
	for pause := time.Second; ; pause = min(2*pause, rest) {
		secret, err := s.getOnce(ctx)
		if !errors.As(err, new(pending)) {
			return secret, err
		}
		if time.Since(start) >= settling {
			return Secret{}, denied{fmt.Errorf("%v (tried for %v)", err, settling)}
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return Secret{}, context.Cause(ctx)
		}
	}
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
		s.secret, s.due = next, now.Add(early)
	case err == nil:
		life := next.Expires.Sub(now)
		s.secret, s.due = next, now.Add(max(life-early, life/2, rest))
	case !s.due.IsZero() && !s.secret.expired(now):
		s.due = now.Add(rest)
	default:
		return Secret{}, fmt.Errorf("no credentials from %s: %w", s.Name, err)
	}
	return s.secret, nil
}

// Reject tells the source that a store has refused a secret. It reports whether Get may give another.
func (s *Source) Reject(was Secret) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.secret == was {
		s.due = time.Time{}
	}
	return s.fetch != nil
}

// Doubt tells the source that a secret lacks a permission. A new one may have it, as after a change
// of groups or a revocation of sessions, so the next refresh comes soon.
func (s *Source) Doubt(was Secret) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if soon := wallClock().Add(rest); s.secret == was && s.due.After(soon) {
		s.due = soon
	}
}

// wallClock has no monotonic reading, because that stands still while a machine is suspended.
func wallClock() time.Time { return time.Now().Round(0) }

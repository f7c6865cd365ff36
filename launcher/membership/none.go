//go:build train

package membership

import (
	"context"
	"errors"
	"sync"
	"time"
)

// Linked reports whether this binary includes gossip. The train build tag omits it, because a single host doesn't
// need it and the library is slow to compile.
const Linked = false

// MaxMeta is the maximum size of a host's metadata, in bytes.
const MaxMeta = 512

// Membership is a stub that contains only this host.
type Membership struct {
	sightings chan Sighting
	closing   sync.Once
}

// Start returns a stub that does not listen.
func Start(Config) (*Membership, error) { return &Membership{sightings: make(chan Sighting)}, nil }

// Addr returns "", because no host can join.
func (m *Membership) Addr() string { return "" }

// Join always fails in this build.
func (m *Membership) Join(context.Context, ...string) error {
	return errors.New("this binary was built without gossip and cannot join other hosts")
}

// SetMeta does nothing.
func (m *Membership) SetMeta([]byte) error { return nil }

// RTT returns 0.
func (m *Membership) RTT(string) time.Duration { return 0 }

// Conflict returns a nil channel.
func (m *Membership) Conflict() <-chan error { return nil }

// Sightings returns a channel that never receives a value. Close closes it.
func (m *Membership) Sightings() <-chan Sighting { return m.sightings }

// Leave does nothing.
func (m *Membership) Leave() {}

// Vanish calls Close.
func (m *Membership) Vanish() error { return m.Close() }

// Close closes the Sightings channel.
func (m *Membership) Close() error {
	m.closing.Do(func() { close(m.sightings) })
	return nil
}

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

// Membership is a stub for builds without gossip. Its group contains only this host.
type Membership struct {
	sightings chan Sighting
	closing   sync.Once
}

// Start returns a stub Membership that opens no ports, because this build has no gossip.
func Start(Config) (*Membership, error) { return &Membership{sightings: make(chan Sighting)}, nil }

// Addr returns the gossip address, which is "" in this build because no host can join.
func (m *Membership) Addr() string { return "" }

// Join always fails, because this build has no gossip.
func (m *Membership) Join(context.Context, ...string) error {
	return errors.New("this binary was built without gossip and cannot join other hosts")
}

// SetMeta ignores the metadata, because this build has no gossip.
func (m *Membership) SetMeta([]byte) error { return nil }

// RTT returns the round-trip time to a host, which is always 0 because this build has no gossip.
func (m *Membership) RTT(string) time.Duration { return 0 }

// Conflict returns a nil channel, because host names can't conflict in a build without gossip.
func (m *Membership) Conflict() <-chan error { return nil }

// Sightings returns the channel of membership changes, which never receives a value in this build. Close closes it.
func (m *Membership) Sightings() <-chan Sighting { return m.sightings }

// Leave does nothing, because this build has no gossip.
func (m *Membership) Leave() {}

// Vanish is the same as Close in this build, because there are no other hosts to notify.
func (m *Membership) Vanish() error { return m.Close() }

// Close closes the Sightings channel.
func (m *Membership) Close() error {
	m.closing.Do(func() { close(m.sightings) })
	return nil
}

// Package membership (implementation detail) uses gossip (hashicorp/memberlist) to detect hosts that join, fail and
// leave.
package membership

import (
	"errors"
	"io"
	"time"

	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// A Sighting is this host's observation of another host's state. It is only one observer's view, so callers should
// treat it as a hint.
type Sighting struct {
	Host, Addr string
	State      rendezvous.State // Registered, Dead or Leaving; with Config.Pauses also Suspect
	Since      time.Time
	Meta       []byte // the host's metadata, while it is Registered
	// Silent means that a Dead host may only be disconnected: there is no evidence, such as a refused connection. It
	// is reliable only with Config.Pauses.
	Silent bool
}

// Config configures a host's participation in a gossip group.
type Config struct {
	Group string    // group name; gossip from other groups is dropped
	Host  string    // this host's name, unique in the group
	Bind  string    // address, without a port
	Port  int       // 0 for any free port
	Key   []byte    // encrypts the gossip (32 bytes: AES-256)
	Meta  []byte    // this host's metadata; see SetMeta
	Log   io.Writer // receives memberlist's log; nil discards it
	// Patience is the number of probe intervals for which a host may be silent before it is declared dead. An
	// interval is 200 ms, and longer with more than 10 hosts. 0 means 3, with which all hosts learn of a crash in
	// 1.1 to 1.8 s, and a host that pauses for a second is likely to be declared dead.
	Patience int
	// Decides makes this host ping every other host ten times per second, so that it detects a host that is down or
	// partitioned within 0.7 s. It is meant for the few hosts that act on failures.
	Decides bool
	// Pauses makes this host report an unresponsive host as Suspect instead of Dead, as long as that host's kernel
	// still accepts connections to its process. The host becomes Registered when it responds again, or Dead when
	// its kernel stops responding. A Dead host that is only Silent is probed until it responds or refuses.
	Pauses bool
}

var (
	// ErrNameTaken means that two hosts have the same name.
	ErrNameTaken = errors.New("host name is taken")
	// ErrStranger means that no host at the address accepted this host's key.
	ErrStranger = errors.New("no agent at that address, or it has a different key")
	// ErrMeta means that the metadata cannot be gossiped.
	ErrMeta = errors.New("invalid gossip metadata")
)

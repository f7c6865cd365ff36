// Package replica replicates a small state machine across hosts with Raft. All members apply the same entries in
// the same order. An entry is applied once a majority has stored it, and the group stays available as long as a
// majority is alive.
//
// Nothing is written to disk, so a member exists only as long as its process. A member whose process died has lost
// its votes and its log, and must not rejoin under the same name: if it voted again, there could be two leaders. It
// must join as a new member with a new name. Remove takes the old member out of the quorum.
//
// Only the leader can propose entries. A dead leader is replaced within about 0.9 s. A leader that is partitioned
// from the majority steps down after 0.65 s, before another can be elected. A member can pause for 0.5 s without
// any effect.
//
// Members communicate over TLS 1.3 with a shared key. Peers without the key are rejected before Raft reads any of
// their data.
package replica

import (
	"crypto/ed25519"
	"errors"
	"fmt"
	"io"
	"net"
	"time"
)

// Timing parameters.
//
// Each follower considers the leader dead after heartbeatTimeout plus a random delay of up to maxJitter. Once a
// majority does, a new leader is elected within milliseconds. If two followers become candidates at the same moment
// (2% of elections), the election takes one to two more heartbeatTimeouts.
//
// A leader that has no contact with a majority for leaderLease steps down before any follower times out. The
// longest pause of a member that has no effect is therefore leaderLease minus one heartbeat interval. That interval
// is up to twice minHeartbeat.
const (
	heartbeatTimeout = 700 * time.Millisecond // time without contact before a follower considers the leader dead
	maxJitter        = 250 * time.Millisecond
	leaderLease      = 650 * time.Millisecond // time without a majority before the leader steps down; below heartbeatTimeout
	minHeartbeat     = 25 * time.Millisecond  // minimum heartbeat interval; Raft may take up to twice as long
	rpcTimeout       = time.Second            // timeout for connecting and for each response
)

// Limits on Raft log entries, snapshots and network frames, and the schedule for taking snapshots.
const (
	maxEntry     = 1 << 20  // bytes per entry
	maxBatch     = 32       // entries per frame
	maxSnapshot  = 32 << 20 // bytes per snapshot
	maxFrame     = 34 << 20 // bytes per frame: a batch or a snapshot, plus overhead
	maxProposals = 1024     // concurrent proposals

	snapshotEvery = time.Second // how often to check whether a snapshot is due; Raft may take up to twice as long
	snapshotAfter = 1024        // entries between snapshots
	trailing      = 1024        // entries retained before a snapshot, for followers that lag slightly
)

// protocol is the version of the protocol between members.
const protocol = "gorun-replica-1"

// Config configures one member of a group.
type Config struct {
	Self    string            // this member's name; must never have been used by another member
	Members map[string]string // addresses of the initial members by name, including Self; nil for a member that is added later

	// Listener is owned by the group. Close closes it, and so does a failed Start. If it is nil, the group
	// permanently has this one member, and Propose is just a function call.
	Listener net.Listener

	Seed    []byte    // seed of the shared key, ed25519.SeedSize bytes
	Machine Machine   // must be in the same initial state on all members
	Log     io.Writer // receives Raft's log lines; nil discards them

	route func(addr string) string // lets tests redirect connections
}

// check validates the configuration.
func (c Config) check() error {
	_, included := c.Members[c.Self]
	switch {
	case c.Self == "":
		return errors.New("a member needs a name")
	case c.Machine == nil:
		return errors.New("a member needs a state machine")
	case len(c.Members) > 0 && !included:
		return fmt.Errorf("member %q is not among the members: list all members, or none for a member that is added later", c.Self)
	case c.Listener == nil && len(c.Members) > 1:
		return fmt.Errorf("member %q has %d peers and no listener", c.Self, len(c.Members)-1)
	case c.Listener == nil:
		return nil
	case len(c.Seed) != ed25519.SeedSize:
		return fmt.Errorf("seed of %d bytes: want %d", len(c.Seed), ed25519.SeedSize)
	}
	names := map[string]string{}
	for name, addr := range c.Members {
		if err := checkAddr(name, addr); err != nil {
			return err
		}
		if other, ok := names[addr]; ok {
			return fmt.Errorf("members %q and %q have the same address %s", min(name, other), max(name, other), addr)
		}
		names[addr] = name
	}
	return nil
}

// checkAddr validates a member's name and address.
func checkAddr(name, addr string) error {
	host, port, err := net.SplitHostPort(addr)
	if name == "" || err != nil || host == "" || port == "" || port == "0" {
		return fmt.Errorf("member %q at %q: want a name and HOST:PORT", name, addr)
	}
	return nil
}

// checkSize returns an error if bytes exceeds limit.
func checkSize(what string, bytes, limit int) error {
	if bytes > limit {
		return fmt.Errorf("%s of %d bytes: the limit is %d", what, bytes, limit)
	}
	return nil
}

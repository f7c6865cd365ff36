//go:build !train

package replica

import (
	"math/rand/v2"
	"time"

	"github.com/hashicorp/raft"
)

// A watch makes a follower check for a dead leader as soon as its timeout expires. By itself, the Raft library
// checks only periodically and may take two to three timeouts to notice. An election has to wait until a majority
// has noticed. With a watch, a follower notices after heartbeatTimeout plus a random jitter. The jitter keeps the
// followers from all becoming candidates at the same moment.
type watch struct {
	patience time.Duration
	looked   time.Time
}

// newWatch returns a watch that starts as if the timeout had almost expired, so that the first leader is elected
// quickly.
func newWatch(now time.Time) *watch {
	return &watch{patience: heartbeatTimeout + jitter(), looked: now.Add(-heartbeatTimeout)}
}

func jitter() time.Duration { return rand.N(maxJitter) }

// due reports whether Raft should check for a dead leader now, given the time of the last contact with the leader.
func (w *watch) due(now, contact time.Time) bool {
	since := contact
	if w.looked.After(since) {
		since = w.looked
	}
	if now.Sub(since) < w.patience {
		return false
	}
	w.patience, w.looked = heartbeatTimeout+jitter(), now
	return true
}

// checkLeader makes Raft check immediately whether the leader has timed out. Raft does so whenever its heartbeat
// timeout is reduced.
func checkLeader(r *raft.Raft) {
	c := r.ReloadableConfig()
	for _, timeout := range []time.Duration{heartbeatTimeout + 1, heartbeatTimeout} {
		c.HeartbeatTimeout = timeout
		if err := r.ReloadConfig(c); err != nil {
			panic("replica: raft refuses its own configuration: " + err.Error())
		}
	}
}

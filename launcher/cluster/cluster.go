// Package cluster (implementation detail) implements a pool of hosts that offer slots to jobs and discover each other
// by gossip.
//
// A Daemon (gorun agent) runs on each host. It offers the host's slots, and starts job agents for clients that hold
// the cluster key. A job agent is the process that runs one job's ranks on a host. A Client discovers the hosts and
// asks their daemons to start job agents.
package cluster

import (
	"errors"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/membership"
	"github.com/gorun-ml/gorun/launcher/queue"
)

// DefaultPort is the default gossip port, for both UDP and TCP. The control port, for client requests, is the next
// one.
const DefaultPort = 7946

// HostInfo describes one host of the cluster, as seen by the daemon that was queried.
type HostInfo struct {
	Name        string            `json:"name"`
	Addr        string            `json:"addr"`         // gossip address, which other hosts join
	ControlPort int               `json:"control_port"` // port for client requests, on the same IP address
	Slots       int               `json:"slots"`
	Free        int               `json:"free"` // unused slots
	Cores       int               `json:"cores"`
	MemoryBytes uint64            `json:"memory_bytes"`
	GPUs        []string          `json:"gpus"`
	Labels      map[string]string `json:"labels"`
	Version     string            `json:"version"`
	Jobs        int               `json:"jobs"`                  // number of running job agents
	AnyVersion  bool              `json:"any_version,omitempty"` // the host accepts jobs from other gorun versions
	Drained     bool              `json:"drained,omitempty"`     // the host offers no slots because of gorun drain
	// RTT is the round-trip time from the queried daemon. For that daemon's own host, it is the round-trip time
	// from the client.
	RTT time.Duration `json:"rtt_ns"` // 0 if not measured yet

	Held    []queue.Hold `json:"held,omitempty"`    // jobs that hold the host's slots; set only by Queue.Told
	Waiting []queue.Turn `json:"waiting,omitempty"` // queued jobs whose tickets this host holds
}

// Errors that callers can test for.
var (
	// ErrKey means that the cluster key is unusable, or that the peer has a different key.
	ErrKey = errors.New("the cluster's key")
	// ErrNobody means that no daemon responded.
	ErrNobody = errors.New("no gorun agent answers")
	// ErrListen means that the daemon cannot listen on its ports.
	ErrListen = errors.New("cannot listen")
	// ErrUsage means that an option or argument is invalid.
	ErrUsage = errors.New("usage")
	// ErrVersion means that a host has a different gorun version.
	ErrVersion = errors.New("gorun version mismatch")
	// ErrSlots means that a host has fewer free slots than requested.
	ErrSlots = errors.New("too few slots")
	// ErrChild means that a job agent failed to start or exited unexpectedly.
	ErrChild = errors.New("job agent")
	// ErrLost means that a job agent's daemon is unreachable.
	ErrLost = errors.New("lost")
)

// Status returns the exit status with which gorun should exit after err, an error from this package.
func Status(err error) int {
	for _, c := range []struct {
		cause  error
		status int
	}{
		{ErrKey, control.StatusAuth},
		{ErrVersion, control.StatusDisagree},
		{ErrNobody, control.StatusNoHost},
		{ErrListen, control.StatusNoHost},
		{ErrUsage, control.StatusUsage},
		{membership.ErrNameTaken, control.StatusUsage},
	} {
		if errors.Is(err, c.cause) {
			return c.status
		}
	}
	return control.StatusTemporary
}

package cluster

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"os"
	"runtime"
	"time"

	"github.com/gorun-ml/gorun/launcher/internal/presence"
)

// Other users on a host cannot read a daemon's runtime directory. On Linux they find the daemon through its beacon,
// a Unix socket in the abstract namespace, which is scoped to the host's network and disappears with the process.
// The beacon reveals only the control address. The daemon at that address must still authenticate with the cluster
// key.

// beacon is the message that a daemon sends to any local user who connects to its abstract Unix socket. It lets
// other users on the host find the daemon.
type beacon struct {
	Control string `json:"control"` // host:port
	UID     int    `json:"uid"`
}

const beaconBound = time.Second

func beaconName(key Key) string { return "@gorun-agent-" + key.ID() }

// serveBeacon announces the daemon's control address to local users on an abstract Unix socket until ctx is done.
// It does nothing if another daemon of the cluster already does so on this host.
func (d *Daemon) serveBeacon(ctx context.Context) {
	if runtime.GOOS != "linux" || d.o.Runtime == "" {
		return
	}
	l, err := net.Listen("unix", beaconName(d.o.Key))
	if err != nil {
		return // other users find the other daemon, or specify one with --join
	}
	context.AfterFunc(ctx, func() { _ = l.Close() })
	defer presence.Announce(d.o.Key.ID())()
	for {
		c, err := l.Accept()
		if err != nil {
			select {
			case <-time.After(acceptPause):
				continue
			case <-ctx.Done():
				return
			}
		}
		_ = json.NewEncoder(c).Encode(beacon{d.controlAddr(), os.Geteuid()}) // fits in the socket buffer, so it doesn't block
		_ = c.Close()
	}
}

// sharedDaemon returns the control address of a daemon that another user runs on this host, or "" if there is none.
func sharedDaemon(key Key) string {
	if runtime.GOOS != "linux" {
		return ""
	}
	c, err := net.DialTimeout("unix", beaconName(key), beaconBound)
	if err != nil {
		return ""
	}
	defer func() { _ = c.Close() }() // read-only
	_ = c.SetDeadline(time.Now().Add(beaconBound))
	var b beacon
	if json.NewDecoder(io.LimitReader(c, 1<<10)).Decode(&b) != nil || b.UID == os.Geteuid() {
		return "" // a user's own daemons are found through the runtime directory
	}
	return b.Control
}

// Shared reports whether another user runs a daemon of the key's cluster on this host.
func Shared(key Key) bool { return sharedDaemon(key) != "" }

package cluster

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"os"
	"runtime"
	"time"
)

// Other users of a host can't read a daemon's runtime folder. On Linux they find the daemon by its beacon: a
// socket in the abstract namespace, which belongs to the host's network and disappears with the process. It tells
// only the control address. The daemon there must still prove the cluster's key.

// beacon is what a daemon tells whoever connects.
type beacon struct {
	Control string `json:"control"` // host:port
	UID     int    `json:"uid"`
}

const beaconBound = time.Second

func beaconName(key Key) string { return "@gorun-agent-" + key.ID() }

// serveBeacon answers at the cluster's beacon until ctx ends, unless another daemon of this host does.
func (d *Daemon) serveBeacon(ctx context.Context) {
	if runtime.GOOS != "linux" || d.o.Runtime == "" {
		return
	}
	l, err := net.Listen("unix", beaconName(d.o.Key))
	if err != nil {
		return // other users find that daemon, or name one with --join
	}
	context.AfterFunc(ctx, func() { _ = l.Close() })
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
		_ = json.NewEncoder(c).Encode(beacon{d.controlAddr(), os.Geteuid()}) // it fits the socket's buffer, so this doesn't wait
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
	defer func() { _ = c.Close() }() // only read from
	_ = c.SetDeadline(time.Now().Add(beaconBound))
	var b beacon
	if json.NewDecoder(io.LimitReader(c, 1<<10)).Decode(&b) != nil || b.UID == os.Geteuid() {
		return "" // a user's own daemons are those of the runtime folder
	}
	return b.Control
}

// Shared reports whether another user runs a daemon of the key's cluster on this host.
func Shared(key Key) bool { return sharedDaemon(key) != "" }

// Package presence tells a user who lacks a cluster's key that another user runs a cluster agent on this host. The
// agent holds an abstract Unix socket whose name contains its user ID, and Linux lists those names to all users.
package presence

import (
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
)

const prefix = "@gorun-agent-of-"

// Announce shows that this user runs an agent of the given cluster, until withdraw is called. It requires Linux.
func Announce(cluster string) (withdraw func()) {
	c, err := net.ListenPacket("unixgram", fmt.Sprintf("%s%d-%s", prefix, os.Geteuid(), cluster))
	if err != nil {
		return func() {} // other users only miss a hint
	}
	return func() { _ = c.Close() }
}

// OtherUser returns the ID of another user who has announced an agent. It is only a hint, because anybody can take
// such a name.
func OtherUser() (uid int, found bool) {
	sockets, _ := os.ReadFile("/proc/net/unix") // other systems have no announcements
	for word := range strings.FieldsSeq(string(sockets)) {
		name, announced := strings.CutPrefix(word, prefix)
		if !announced {
			continue
		}
		owner, _, _ := strings.Cut(name, "-")
		if uid, err := strconv.Atoi(owner); err == nil && uid != os.Geteuid() {
			return uid, true
		}
	}
	return 0, false
}

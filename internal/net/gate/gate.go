// Package gate is a connection limiter. It bounds the number of unauthenticated connections to a listener.
package gate

import (
	"net"
	"slices"
	"sync"
)

// A Gate tracks a listener's connections. At the limit of unauthenticated connections, it evicts the oldest one. A
// legitimate peer authenticates within milliseconds, so a flood of idle connections cannot lock it out. The
// exported fields must be set before use.
type Gate struct {
	Strangers int // maximum number of unauthenticated connections
	Members   int // maximum number of authenticated connections; 0 means unlimited

	mu      sync.Mutex
	waiting []net.Conn // unauthenticated connections, oldest first
	members int
}

// Enter registers a new, unauthenticated connection.
func (g *Gate) Enter(c net.Conn) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.waiting) == g.Strangers {
		_ = g.waiting[0].Close() // its reader sees the error
		g.waiting = slices.Delete(g.waiting, 0, 1)
	}
	g.waiting = append(g.waiting, c)
}

// Prove records the outcome of c's authentication: member is true if it succeeded. Prove reports whether c is
// admitted. That is the case if c authenticated and fewer than g.Members connections are currently admitted. A
// g.Members of 0 means no limit.
func (g *Gate) Prove(c net.Conn, member bool) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if i := slices.Index(g.waiting, c); i >= 0 {
		g.waiting = slices.Delete(g.waiting, i, i+1)
	}
	if !member || g.Members > 0 && g.members == g.Members {
		return false
	}
	g.members++
	return true
}

// Leave records that an admitted connection has closed.
func (g *Gate) Leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.members--
}

// Waiting returns the number of unauthenticated connections.
func (g *Gate) Waiting() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.waiting)
}

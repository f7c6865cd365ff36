package cluster

import (
	"sync"
	"time"
)

const (
	maxUnauthenticated = 64              // maximum unauthenticated connections
	maxMembers         = 1024            // maximum authenticated connections
	handshakeBound     = 2 * time.Second // time for a connection to authenticate
)

const (
	quietFor     = time.Minute
	quietEntries = 1024
)

// throttledLog limits logging to one line per address per minute, so that unauthenticated peers cannot flood the
// log.
type throttledLog struct {
	mu     sync.Mutex
	logged map[string]time.Time
}

// allow reports whether a line about addr may be logged.
func (q *throttledLog) allow(addr string, now time.Time) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if last, ok := q.logged[addr]; ok && now.Sub(last) < quietFor {
		return false
	}
	if len(q.logged) >= quietEntries {
		for a, last := range q.logged {
			if now.Sub(last) >= quietFor {
				delete(q.logged, a)
			}
		}
		if len(q.logged) >= quietEntries {
			return false
		}
	}
	if q.logged == nil {
		q.logged = map[string]time.Time{}
	}
	q.logged[addr] = now
	return true
}

package cluster

import (
	"encoding/json"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/launcher/queue"
)

const (
	maxTickets  = 500 // that one host holds
	maxUsers    = 500 // whose use it remembers
	ticketBytes = 512 // of each
)

// ledger is who has slots of this host, and who waits for slots of the cluster over a connection
// to it. Times are this host's own: others are told how long it has been.
type ledger struct {
	mu      sync.Mutex
	holds   map[*held]bool
	uses    map[string]used // by jobs that have ended, by user
	tickets map[any]waiting // by connection, with which they end
}

type held struct {
	queue.Hold
	since time.Time
}

type used struct {
	queue.Use
	at time.Time // when it was so much
}

type waiting struct {
	queue.Ticket
	since     time.Time
	stoppable bool
	stop      *stopping // nil unless it was asked for
}

// accounts is a ledger as others are told of it.
type accounts struct {
	Holds   []queue.Hold   `json:"holds"`
	Uses    []queue.Use    `json:"uses"`
	Tickets []queue.Ticket `json:"tickets"`
}

// holdOf is the slots that a job agent is to have. Its letter says whose it is.
func holdOf(letter []byte, slots int) queue.Hold {
	var of struct{ Job, User string }
	_ = json.Unmarshal(letter, &of) // that of a gorun which tells no user
	return queue.Hold{User: cut(plain(of.User), maxName), Job: cut(plain(of.Job), maxName), Slots: slots}
}

// hold notes that a job agent has slots, until they are given back.
func (l *ledger) hold(slots queue.Hold, since time.Time) (give func()) {
	h := &held{slots, since}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.holds == nil {
		l.holds = map[*held]bool{}
	}
	if h.Slots > 0 { // else it only keeps a job
		l.holds[h] = true
	}
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.holds[h] {
			delete(l.holds, h)
			h.For = time.Since(h.since)
			l.remember(h.Use())
		}
	}
}

// remember adds what a job has had to what its user had before. It is called with mu held.
func (l *ledger) remember(u queue.Use) {
	if l.uses == nil {
		l.uses = map[string]used{}
	}
	before, known := l.uses[u.User]
	if !known && len(l.uses) == maxUsers {
		return
	}
	now := time.Now()
	u.Time += before.Fade(now.Sub(before.at)).Time
	l.uses[u.User] = used{u, now}
}

// wait takes a ticket in, or says again that its gorun still waits.
func (l *ledger) wait(by any, t queue.Ticket, stoppable bool) error {
	t.User, t.Job = cut(plain(t.User), maxName), cut(plain(t.Job), maxName)
	data, err := json.Marshal(t)
	if err != nil || len(data) > ticketBytes || t.ID == "" || t.Slots < 1 || t.Waited < 0 {
		return usage("a ticket of %d bytes for %d slots: want at most %d bytes, and 1 slot: name fewer labels with --on", len(data), t.Slots, ticketBytes)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.tickets[by].stop; s != nil {
		s.heard = true
		return told{ErrStopped, "stopped by gorun stop (" + s.by + ") while it waited"}
	}
	if _, again := l.tickets[by]; !again && len(l.tickets) == maxTickets {
		return usage("%d jobs wait here already", maxTickets)
	}
	if l.tickets == nil {
		l.tickets = map[any]waiting{}
	}
	l.tickets[by] = waiting{Ticket: t, since: time.Now().Add(-t.Waited), stoppable: stoppable}
	return nil
}

// withdraw ends the ticket of a connection, if it has one.
func (l *ledger) withdraw(by any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.tickets[by].stop; s != nil {
		close(s.over)
	}
	delete(l.tickets, by)
}

// accounts is all that is in the ledger now.
func (l *ledger) accounts() *accounts {
	l.mu.Lock()
	defer l.mu.Unlock()
	a := &accounts{}
	for h := range l.holds {
		h.For = time.Since(h.since)
		a.Holds = append(a.Holds, h.Hold)
	}
	for name, u := range l.uses {
		if now := u.Fade(time.Since(u.at)); now.Time < time.Millisecond {
			delete(l.uses, name)
		} else {
			a.Uses = append(a.Uses, now)
		}
	}
	for _, t := range l.tickets {
		t.Waited = time.Since(t.since)
		a.Tickets = append(a.Tickets, t.Ticket)
	}
	return a
}

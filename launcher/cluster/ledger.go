package cluster

import (
	"encoding/json"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/launcher/queue"
)

const (
	maxTickets  = 500 // queued jobs per host
	maxUsers    = 500 // users whose past usage is remembered
	ticketBytes = 512 // maximum size of a ticket
)

// A ledger records the jobs that hold this host's slots, and the queued jobs that are connected to this host.
// Timestamps use this host's clock, so they are sent to other hosts as durations.
type ledger struct {
	mu      sync.Mutex
	holds   map[*timedHold]bool
	uses    map[string]timedUse  // usage of finished jobs, by user
	tickets map[any]queuedTicket // keyed by connection; a ticket ends with its connection
}

type timedHold struct {
	queue.Hold
	since time.Time
}

type timedUse struct {
	queue.Use
	at time.Time // time at which Use was computed
}

type queuedTicket struct {
	queue.Ticket
	since     time.Time
	stoppable bool
	stop      *pendingStop // nil unless a stop was requested
}

// accounts is a snapshot of a host's ledger, as sent to clients: the slots that jobs hold, each user's past usage,
// and the queued jobs.
type accounts struct {
	Holds   []queue.Hold   `json:"holds"`
	Uses    []queue.Use    `json:"uses"`
	Tickets []queue.Ticket `json:"tickets"`
}

// holdOf returns the record that a job agent holds the given number of slots. The job and user come from the
// agent's JSON configuration.
func holdOf(config []byte, slots int) queue.Hold {
	var of struct{ Job, User string }
	_ = json.Unmarshal(config, &of) // some gorun versions send no user
	return queue.Hold{User: cut(plain(of.User), maxName), Job: cut(plain(of.Job), maxName), Slots: slots}
}

// hold records that a job agent holds slots, and returns a function that releases them.
func (l *ledger) hold(slots queue.Hold, since time.Time) (give func()) {
	h := &timedHold{slots, since}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.holds == nil {
		l.holds = map[*timedHold]bool{}
	}
	if h.Slots > 0 { // coordinators hold no slots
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

// remember adds the slot time that a finished job has used to its user's total, which decays over time. The caller
// must hold mu.
func (l *ledger) remember(u queue.Use) {
	if l.uses == nil {
		l.uses = map[string]timedUse{}
	}
	before, known := l.uses[u.User]
	if !known && len(l.uses) == maxUsers {
		return
	}
	now := time.Now()
	u.Time += before.Fade(now.Sub(before.at)).Time
	l.uses[u.User] = timedUse{u, now}
}

// wait adds a job's request for slots, t, to this host's queue, or renews it. The parameter "by" identifies the
// client connection, and the request lasts as long as that connection. stoppable is whether the client supports
// cancellation by gorun stop. wait returns ErrStopped if gorun stop has canceled the job.
func (l *ledger) wait(by any, t queue.Ticket, stoppable bool) error {
	t.User, t.Job = cut(plain(t.User), maxName), cut(plain(t.Job), maxName)
	data, err := json.Marshal(t)
	if err != nil || len(data) > ticketBytes || t.ID == "" || t.Slots < 1 || t.Waited < 0 {
		return usage("a ticket of %d bytes for %d slots: want at most %d bytes and at least 1 slot: name fewer labels with --on", len(data), t.Slots, ticketBytes)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.tickets[by].stop; s != nil {
		s.heard = true
		return messageError{ErrStopped, "stopped by gorun stop (" + s.by + ") while queued"}
	}
	if _, again := l.tickets[by]; !again && len(l.tickets) == maxTickets {
		return usage("%d jobs are already queued on this host", maxTickets)
	}
	if l.tickets == nil {
		l.tickets = map[any]queuedTicket{}
	}
	l.tickets[by] = queuedTicket{Ticket: t, since: time.Now().Add(-t.Waited), stoppable: stoppable}
	return nil
}

// withdraw removes the job, if any, that the given client connection has queued.
func (l *ledger) withdraw(by any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.tickets[by].stop; s != nil {
		close(s.over)
	}
	delete(l.tickets, by)
}

// accounts returns a snapshot of the ledger.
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

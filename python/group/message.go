package group

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/kernels"
)

// Anyone is a wildcard for the Peer of a receiving [Message], like MPI_ANY_SOURCE. It matches whichever rank sends
// first.
const Anyone = -1

// A Message is a point-to-point send or receive. Messages with the same sender and tag are matched in the order in
// which they were posted. They are independent of the group's collective operations.
type Message struct {
	ID   int64 // chosen by the caller; unique among this rank's messages
	Send bool
	Peer int
	Tag  int64
	Data kernels.Vector // owned by the group until Finished returns the ID
}

// A Receipt reports that the point-to-point [Message] with the given ID has completed or failed.
type Receipt struct {
	ID   int64
	Peer int
	Err  error
}

// A mailbox matches this rank's messages with those of its peers. Data is transferred only after both the send and
// the receive are posted, so no rank has to buffer it:
//
//	sender                receiver
//	  ── offer ─────────────▶   waits for a receive of its tag
//	  ◀──────────── accept ──
//	  ══ data ══════════════▶
type mailbox struct {
	mesh    transport.Mesh
	rank    int
	routes  []route // by rank
	running sync.WaitGroup

	mu       sync.Mutex
	changed  sync.Cond // signaled when receipts or closed changes
	waiting  []Message // receives waiting for an offer, and sends waiting to be accepted
	offers   []notice  // offers that no receive has matched yet
	receipts []Receipt
	open     int // messages that Finished has not returned
	closed   bool
}

func newMailbox(mesh transport.Mesh, rank, size int) *mailbox {
	b := &mailbox{mesh: mesh, rank: rank, routes: make([]route, size)}
	b.changed.L = &b.mu
	for peer := range b.routes {
		b.routes[peer] = route{mesh: mesh, peer: peer}
	}
	return b
}

// Post starts a point-to-point send or receive without waiting for the peer. Any goroutine may call it. If it
// succeeds, Finished later returns a receipt for the message.
func (g *Group) Post(m Message) error {
	if err := g.messages.post(m); err != nil || !m.Send {
		return err
	}
	late := time.AfterFunc(g.Patience(), func() { g.Abort(fmt.Errorf("rank %d did not accept a message within %v", m.Peer, g.Patience())) })
	defer late.Stop()
	if err := g.messages.routes[m.Peer].sendNotice(notice{id: m.ID, tag: m.Tag, bytes: len(m.Data.Bytes), of: m.Data.Type}); err != nil {
		g.messages.lose(m.Peer, err)
	}
	return nil
}

// Finished waits for the next message started by Post to complete, and returns its receipt. It returns false once
// the group is closed and all messages have completed.
func (g *Group) Finished() (Receipt, bool) {
	b := g.messages
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.receipts) == 0 {
		if b.closed && b.open == 0 {
			return Receipt{}, false
		}
		b.changed.Wait()
	}
	r := b.receipts[0]
	b.receipts = b.receipts[1:]
	b.open--
	return r, true
}

func (b *mailbox) post(m Message) error {
	size := len(b.routes)
	if size == 1 || m.Peer == b.rank || m.Peer >= size || m.Peer < Anyone || m.Send && m.Peer == Anyone {
		return fmt.Errorf("rank %d cannot exchange a message with rank %d: want another of the group's %d ranks", b.rank, m.Peer, size)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return errors.New("the group is closed")
	}
	if err := b.unreachable(m.Peer); err != nil {
		return err
	}
	b.open++
	for peer := range b.routes {
		if r := &b.routes[peer]; !r.listening && peer != b.rank && (m.Peer == peer || m.Peer == Anyone) {
			r.listening = true
			b.running.Go(func() { b.lose(peer, r.listen(b.handleNotice)) })
		}
	}
	if i := slices.IndexFunc(b.offers, func(n notice) bool { return n.matches(m) }); i >= 0 {
		b.transfer(m, b.offers[i])
		b.offers = slices.Delete(b.offers, i, i+1)
	} else {
		b.waiting = append(b.waiting, m)
	}
	return nil
}

func (b *mailbox) handleNotice(n notice) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if i := slices.IndexFunc(b.waiting, n.matches); i >= 0 {
		b.transfer(b.waiting[i], n)
		b.waiting = slices.Delete(b.waiting, i, i+1)
	} else if !n.accepts {
		b.offers = append(b.offers, n)
	}
}

// transfer starts a goroutine that sends or receives the data of message m, which the peer's notice n has matched.
func (b *mailbox) transfer(m Message, n notice) {
	b.running.Go(func() {
		var err error
		switch r := &b.routes[n.from]; {
		case m.Send:
			err = r.send(m.Data.Bytes)
		case n.bytes != len(m.Data.Bytes) || n.of != m.Data.Type:
			err = fmt.Errorf("ranks disagree on a message with tag %d: rank %d sends %d bytes of %s, rank %d expects %d bytes of %s",
				m.Tag, n.from, n.bytes, n.of, b.rank, len(m.Data.Bytes), m.Data.Type)
			err = errors.Join(err, b.mesh.Close(err))
		default:
			err = r.receive(n.id, m.Data.Bytes)
		}
		b.mu.Lock()
		defer b.mu.Unlock()
		b.finish(Receipt{m.ID, n.from, err})
	})
}

func (b *mailbox) finish(r Receipt) {
	b.receipts = append(b.receipts, r)
	b.changed.Broadcast()
}

// lose records that the connection to peer has failed with cause, and fails the waiting messages that cannot
// complete without that peer.
func (b *mailbox) lose(peer int, cause error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.routes[peer].lost = cause
	b.offers = slices.DeleteFunc(b.offers, func(n notice) bool { return n.from == peer })
	b.waiting = slices.DeleteFunc(b.waiting, func(m Message) bool {
		err := b.unreachable(m.Peer)
		if err != nil {
			b.finish(Receipt{m.ID, m.Peer, err})
		}
		return err != nil
	})
}

// unreachable returns the error with which the connection to peer failed, or nil if it has not failed. For the
// wildcard Anyone, it returns an error only if the connections to all other ranks have failed.
func (b *mailbox) unreachable(peer int) (err error) {
	if peer != Anyone {
		return b.routes[peer].lost
	}
	for r := range b.routes {
		if r == b.rank {
			continue
		}
		if err = b.routes[r].lost; err == nil {
			break
		}
	}
	return err
}

// close shuts the mailbox down and waits until no transfer uses a message's buffer. The connections to the peers
// must already be closed.
func (b *mailbox) close() {
	b.mu.Lock()
	b.closed = true
	b.changed.Broadcast()
	b.mu.Unlock()
	b.running.Wait()
}

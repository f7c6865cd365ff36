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

// Anyone is the Peer of a message that is received from whichever rank sends first.
const Anyone = -1

// Message is one end of a transfer between two ranks. Messages of one sender and tag are matched in the
// order in which they were posted. They are independent of the group's collective operations.
type Message struct {
	ID   int64 // the caller's name for it, which no other message of this rank has
	Send bool
	Peer int
	Tag  int64
	Data kernels.Vector // belongs to the group until Finished has returned the ID
}

// Receipt says how a message has ended.
type Receipt struct {
	ID   int64
	Peer int
	Err  error
}

// mailbox matches this rank's messages with those of its peers. Data moves only when both ends are
// posted, so no rank buffers any:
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
	changed  sync.Cond // receipts or closed
	waiting  []Message // for an offer, or to be accepted
	offers   []note    // that no receive has matched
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

// Post begins a message without waiting for its other end. Any goroutine may call it. Unless it fails,
// Finished returns a receipt later.
func (g *Group) Post(m Message) error {
	if err := g.mail.post(m); err != nil || !m.Send {
		return err
	}
	late := time.AfterFunc(g.Patience(), func() { g.Abort(fmt.Errorf("rank %d has taken no message within %v", m.Peer, g.Patience())) })
	defer late.Stop()
	if err := g.mail.routes[m.Peer].tell(note{id: m.ID, tag: m.Tag, bytes: len(m.Data.Bytes), of: m.Data.Type}); err != nil {
		g.mail.lose(m.Peer, err)
	}
	return nil
}

// Finished waits for the next message that ends. It reports false once the group is closed and all have ended.
func (g *Group) Finished() (Receipt, bool) {
	b := g.mail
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
		return fmt.Errorf("rank %d has a message with rank %d: want another of the group's %d ranks", b.rank, m.Peer, size)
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
		if r := &b.routes[peer]; !r.heard && peer != b.rank && (m.Peer == peer || m.Peer == Anyone) {
			r.heard = true
			b.running.Go(func() { b.lose(peer, r.listen(b.hear)) })
		}
	}
	if i := slices.IndexFunc(b.offers, func(n note) bool { return n.matches(m) }); i >= 0 {
		b.transfer(m, b.offers[i])
		b.offers = slices.Delete(b.offers, i, i+1)
	} else {
		b.waiting = append(b.waiting, m)
	}
	return nil
}

func (b *mailbox) hear(n note) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if i := slices.IndexFunc(b.waiting, n.matches); i >= 0 {
		b.transfer(b.waiting[i], n)
		b.waiting = slices.Delete(b.waiting, i, i+1)
	} else if !n.accepts {
		b.offers = append(b.offers, n)
	}
}

// transfer starts to move the data of a message that n has matched.
func (b *mailbox) transfer(m Message, n note) {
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

// lose fails the messages that cannot end without peer.
func (b *mailbox) lose(peer int, cause error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.routes[peer].lost = cause
	b.offers = slices.DeleteFunc(b.offers, func(n note) bool { return n.from == peer })
	b.waiting = slices.DeleteFunc(b.waiting, func(m Message) bool {
		err := b.unreachable(m.Peer)
		if err != nil {
			b.finish(Receipt{m.ID, m.Peer, err})
		}
		return err != nil
	})
}

// unreachable says why peer is lost, or nil. Anyone is lost when all other ranks are.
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

// close returns when no message uses its memory any more. The mesh has ended.
func (b *mailbox) close() {
	b.mu.Lock()
	b.closed = true
	b.changed.Broadcast()
	b.mu.Unlock()
	b.running.Wait()
}

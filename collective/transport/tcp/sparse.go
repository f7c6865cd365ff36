package tcp

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/collective/internal/ranktree"
	"github.com/gorun-ml/gorun/collective/transport"
)

// In a small job, every pair of ranks connects when the generation starts. That costs n² connections, so a larger
// job's mesh is sparse. It starts with only the edges of a tree, and connects any other pair when one of the two
// first asks for a lane:
//
//	join    each rank sends ready to its parent once its subtree is connected; start then travels down from rank 0
//	lane    either rank dials the pair's control connection; if both do, the higher rank's connection is kept
//	abort   a rank passes it to all connected peers, so it costs at most two messages per connected pair
//
// A rank that waits for a peer is always connected to that peer, and so notices its loss directly. All other ranks
// hear of the loss from the peer's neighbors in the tree.

// A sparseTree holds a rank's place in the tree of a sparse mesh, and its progress in joining it.
type sparseTree struct {
	parent   int // -1 at the root
	children []int
	ready    int // children whose subtrees are connected; guarded by the mesh's lock

	subtree chan struct{} // closed when all children are ready
	started chan struct{} // closed when the parent has sent start
}

// A pairing is the attempt to connect to a peer that is not a neighbor in the tree.
type pairing struct {
	done chan struct{} // closed when the control connection exists, or err is set
	err  error
}

// errCrossed means that a peer has refused a control connection because it is dialing this rank itself.
var errCrossed = errors.New("the peer is connecting to this rank")

// chooseNeighbors sets the peers that this rank connects to when it joins: all of them if there are fewer than
// dense, and otherwise its neighbors in the tree.
func (m *Mesh) chooseNeighbors(dense int) {
	if len(m.peers) < dense {
		m.neighbors = slices.Sorted(maps.Keys(m.peers))
		return
	}
	ranks := slices.AppendSeq([]int{m.self}, maps.Keys(m.peers)) // the numbers may have gaps
	slices.Sort(ranks)
	parent, children := ranktree.Of(slices.Index(ranks, m.self), len(ranks))
	m.tree = &sparseTree{parent: -1, subtree: make(chan struct{}), started: make(chan struct{})}
	if parent >= 0 {
		m.tree.parent, m.neighbors = ranks[parent], []int{ranks[parent]}
	}
	for _, child := range children {
		m.tree.children = append(m.tree.children, ranks[child])
	}
	m.neighbors = append(m.neighbors, m.tree.children...)
	if len(children) == 0 {
		close(m.tree.subtree)
	}
}

func (m *Mesh) isNeighbor(rank int) bool {
	_, is := slices.BinarySearch(m.neighbors, rank)
	return is
}

// awaitAll blocks until all ranks of a sparse mesh have joined. This rank must be connected to its neighbors.
func (m *Mesh) awaitAll(ctx context.Context) error {
	t := m.tree
	if err := m.await(ctx, t.subtree); err != nil {
		return err
	}
	if t.parent >= 0 {
		m.signal(t.parent, kindReady)
		if err := m.await(ctx, t.started); err != nil {
			return err
		}
	}
	for _, child := range t.children {
		m.signal(child, kindStart)
	}
	return nil
}

// signal sends a neighbor a message without content. If that fails, the connection's reader fails the mesh.
func (m *Mesh) signal(neighbor int, kind uint8) {
	m.mu.Lock()
	c := m.controls[neighbor]
	m.mu.Unlock()
	_ = m.request(c, header{kind: kind})
}

// signaled handles a ready or start message from a peer. It reports whether that peer may send the message.
func (m *Mesh) signaled(peer int, kind uint8) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch t := m.tree; {
	case t == nil:
		return false
	case kind == kindReady && slices.Contains(t.children, peer) && t.ready < len(t.children):
		if t.ready++; t.ready == len(t.children) {
			close(t.subtree)
		}
	case kind == kindStart && peer == t.parent && !isClosed(t.started):
		close(t.started)
	default:
		return false
	}
	return true
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// controlTo returns the control connection to peer, and opens it if it doesn't exist yet.
func (m *Mesh) controlTo(peer transport.Peer) (*control, error) {
	m.mu.Lock()
	c, p := m.controls[peer.Rank], m.pairings[peer.Rank]
	if c == nil && p == nil && m.err == nil {
		p = &pairing{done: make(chan struct{})}
		m.pairings[peer.Rank] = p
		m.work.Go(func() { m.pair(peer, p) })
	}
	m.mu.Unlock()
	switch {
	case c != nil:
		return c, nil
	case p == nil:
		return nil, m.Err()
	}
	select {
	case <-p.done:
	case <-m.done:
		return nil, m.Err()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.controls[peer.Rank], p.err
}

// pair dials the control connection to peer, and completes p unless the peer's own connection does so first.
func (m *Mesh) pair(peer transport.Peer, p *pairing) {
	ctx, cancel := context.WithTimeout(m.ctx, laneTimeout)
	defer cancel()
	var c *wire
	err := m.acquireHandshake(ctx)
	if err == nil {
		c, err = m.dial(ctx, peer, controlLane)
	}
	if err == nil {
		if m.addControl(peer, c, nil) != nil {
			c.Close()
		}
		return
	}
	// The peer's connection may be on its way, or the reason for which the peer has gone.
	patience := causeTimeout
	if errors.Is(err, errCrossed) {
		patience = laneTimeout
	}
	timer := time.NewTimer(patience)
	defer timer.Stop()
	select {
	case <-p.done:
		return
	case <-m.done:
		return
	case <-timer.C:
	}
	if errors.Is(err, transport.ErrStale) {
		err = m.departed(peer)
	} else {
		if refused, ok := errors.AsType[*transport.PeerError](err); ok {
			err = refused.Err
		}
		if !errors.Is(err, transport.ErrLost) {
			err = lostBy(err)
		}
		err = m.fail(&transport.PeerError{Rank: peer.Rank, Host: peer.Host, Err: err})
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.paired(peer.Rank, err)
}

// paired ends the attempt to connect to a peer, if there is one. The mesh must be locked.
func (m *Mesh) paired(rank int, err error) {
	if p := m.pairings[rank]; p != nil && !isClosed(p.done) {
		p.err = err
		close(p.done)
	}
}

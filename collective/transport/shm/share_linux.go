package shm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/collective/transport"
)

// share sets up shared memory among the ranks on this host. Either every rank maps the memory of all the others, or
// none does. It runs after all peers have joined the new TCP mesh, so none is still using the mesh of an earlier
// generation. The fabric must be locked.
func (f *Fabric) share(m *Mesh, peers []transport.Peer) error {
	group := localPeers(m.self, peers)
	if err := f.resetArena(group); err != nil {
		return err
	}
	if f.arena != nil {
		f.arena.start(m.epoch)
	}
	switch {
	case len(group) == 1:
		f.forget(nil)
		if f.arena != nil {
			m.setPeers(group, []*memory{&f.arena.memory}, []*ringer{nil})
		} else {
			m.why = f.none.Error()
		}
		return nil
	case len(group) > maxNeighbours:
		m.why = fmt.Sprintf("the host has %d ranks, but at most %d can share memory", len(group), maxNeighbours)
		return f.fallBack(m)
	}
	talk, err := m.negotiate(group)
	if err != nil {
		return err
	}
	f.trackPeers(m.self, group)
	offers, err := talk.offers(f.offer())
	if err != nil {
		return err
	}
	maps, failed := f.mapPeers(m, group, offers)
	if m.why, err = talk.agree(m.self, failed); err != nil {
		return err
	}
	if m.why != "" {
		return f.fallBack(m)
	}
	m.setPeers(group, maps, f.ringers(offers))
	m.crowded = m.inner.Crowded()
	for i, o := range offers {
		m.together = m.together || i != m.index && o.process == offers[m.index].process
	}
	return nil
}

// fallBack unmaps the local peers' memory, so that the mesh uses TCP. It fails if Config.Require is set.
func (f *Fabric) fallBack(m *Mesh) error {
	f.forget(nil)
	if f.c.Require {
		return fmt.Errorf("ranks of this host cannot share memory: %s", m.why)
	}
	return nil
}

// localPeers returns the peers on this rank's host, including itself, sorted by rank.
func localPeers(self int, peers []transport.Peer) []transport.Peer {
	at := slices.IndexFunc(peers, func(p transport.Peer) bool { return p.Rank == self })
	group := slices.DeleteFunc(slices.Clone(peers), func(p transport.Peer) bool { return p.Host != peers[at].Host })
	slices.SortFunc(group, func(a, b transport.Peer) int { return cmp.Compare(a.Rank, b.Rank) })
	return group
}

// resetArena clears the previous mesh's state from shared memory. It also fences off processes that are not in
// group but may still write to the memory.
func (f *Fabric) resetArena(group []transport.Peer) error {
	if f.last != nil {
		f.last.inner.Close(fmt.Errorf("%w: a newer generation has started", transport.ErrStale))
		f.last.watch.Wait()
		f.last.settle()
		for _, l := range f.last.lanes {
			if l.out != nil {
				defer f.arena.free(l.block) // free it only after replace, because a stale peer may still read it
			}
		}
		f.last = nil
	}
	if f.arena == nil {
		return nil
	}
	late := false
	for addr, p := range f.mappedBy {
		if !slices.ContainsFunc(group, func(g transport.Peer) bool { return g.Addr == addr }) {
			late = late || p == (process{}) || p.alive()
			delete(f.mappedBy, addr)
		}
	}
	if late {
		if err := f.arena.replace(); err != nil {
			return fmt.Errorf("cannot fence off a running rank of an earlier generation from this rank's memory: %w", err)
		}
		clear(f.mappedBy)
	}
	return f.arena.restart()
}

// start sets the transport.Board clocks of all lanes to tick 0 of a new generation. epoch is the generation number
// shifted into the upper 32 bits.
func (a *arena) start(epoch uint64) {
	for lane := range transport.MaxLanes {
		for tick := range uint32(2) {
			a.line(lane, tick).now.Store(epoch)
		}
	}
}

// offer returns the information that local peers need to map this process's memory.
func (f *Fabric) offer() offer {
	o := offer{process: thisProcess(), space: namespace()}
	if f.arena != nil {
		o.fd, o.size, o.nonce = uint32(f.arena.fd), f.arena.size, f.arena.head().nonce
	}
	return o
}

// trackPeers records the peers in group as processes that may map this process's shared memory. It is called before
// they learn how to map it. If one is later dropped from the job, resetArena uses this record to cut off its
// access.
func (f *Fabric) trackPeers(self int, group []transport.Peer) {
	for _, p := range group {
		if _, ok := f.mappedBy[p.Addr]; !ok && p.Rank != self {
			f.mappedBy[p.Addr] = process{}
		}
	}
}

// mapPeers maps the memory that the local peers offer. It reuses mappings from earlier generations that are still
// offered. failed describes the first failure.
func (f *Fabric) mapPeers(m *Mesh, group []transport.Peer, offers []offer) (maps []*memory, failed error) {
	if f.arena == nil {
		return nil, f.none
	}
	keep := map[nonce]bool{}
	for i, o := range offers {
		if group[i].Rank == m.self {
			maps = append(maps, &f.arena.memory)
			continue
		}
		f.mappedBy[group[i].Addr] = o.process
		known := f.open[o.nonce]
		if known == nil && failed == nil {
			if known, failed = o.open(f.arena.page); failed != nil {
				failed = fmt.Errorf("the memory of rank %d: %w", group[i].Rank, failed)
				continue
			}
			f.open[o.nonce] = known
		}
		keep[o.nonce] = true
		maps = append(maps, known)
	}
	f.forget(keep)
	return maps, failed
}

// forget unmaps the memory of all local peers except those in keep.
func (f *Fabric) forget(keep map[nonce]bool) {
	for n, m := range f.open {
		if !keep[n] {
			m.unmap()
			delete(f.open, n)
		}
	}
	for n, r := range f.rings {
		if !keep[n] {
			r.close()
			delete(f.rings, n)
		}
	}
}

// ringers returns one ringer per offer, for waking the peer process that made the offer. Ringers are reused across
// generations.
func (f *Fabric) ringers(offers []offer) []*ringer {
	var all []*ringer
	for _, o := range offers {
		if f.rings[o.nonce] == nil {
			f.rings[o.nonce] = &ringer{process: o.process}
		}
		all = append(all, f.rings[o.nonce])
	}
	return all
}

// setPeers records the ranks in group as sharing memory with this rank, each with its mapped memory and the ringer
// that wakes it.
func (m *Mesh) setPeers(group []transport.Peer, maps []*memory, ringers []*ringer) {
	m.sharing = nil
	m.ranks = make([]*localPeer, group[len(group)-1].Rank+1)
	for i, p := range group {
		m.ranks[p.Rank] = &localPeer{Peer: p, memory: maps[i], index: i, ringer: ringers[i]}
		m.sharing = append(m.sharing, p.Rank)
		if p.Rank == m.self {
			m.index = i
		}
	}
}

// A negotiation is the exchange in which the ranks of a host set up shared memory. It runs on a TCP lane before
// that lane carries any other traffic. The host's first rank relays all messages, to avoid connecting every pair.
// With 64 ranks, that would take longer than all other setup before the first all-reduce.
type negotiation struct {
	conns []transport.Conn // by index in the group; ranks other than the first use only conns[0]
	index int              // this rank's index in the group
	tag   transport.Tag
}

// negotiationLane is the TCP lane on which the ranks of a host set up shared memory. No data is left on it
// afterward.
const negotiationLane = 0

func (m *Mesh) negotiate(group []transport.Peer) (*negotiation, error) {
	t := &negotiation{conns: make([]transport.Conn, len(group)), tag: transport.Tag{Seq: uint32(m.gen), Kind: 255}}
	for i, p := range group {
		if p.Rank == m.self {
			t.index = i
		}
	}
	for i, p := range group {
		if i == t.index || i > 0 && t.index > 0 {
			continue
		}
		var err error
		if t.conns[i], err = m.inner.Conn(p.Rank, negotiationLane); err != nil {
			return nil, err
		}
	}
	return t, nil
}

// allGather sends p to all ranks of the host and returns the message of each rank. All messages have the same
// length.
func (t *negotiation) allGather(p []byte) ([][]byte, error) {
	t.tag.Step++
	all := make([]byte, len(p)*len(t.conns))
	said := slices.Collect(slices.Chunk(all, len(p)))
	copy(said[t.index], p)
	if t.index > 0 {
		if err := t.conns[0].Send(t.tag, p); err != nil {
			return nil, err
		}
		return said, t.conns[0].Recv(t.tag, all, nil)
	}
	for i, c := range t.conns[1:] {
		if err := c.Recv(t.tag, said[i+1], nil); err != nil {
			return nil, err
		}
	}
	for _, c := range t.conns[1:] {
		if err := c.Send(t.tag, all); err != nil {
			return nil, err
		}
	}
	return said, nil
}

func (t *negotiation) offers(mine offer) ([]offer, error) {
	all, err := t.allGather(mine.encode())
	offers := make([]offer, len(all))
	for i, b := range all {
		offers[i].decode(b)
	}
	return offers, err
}

const whyBytes = 240

// agree tells the ranks of the host whether this rank failed to map its peers' memory, and collects their results.
// It returns the first failure's message, or "" if all ranks succeeded.
func (t *negotiation) agree(self int, failed error) (why string, err error) {
	mine := make([]byte, whyBytes)
	if failed != nil {
		copy(mine, fmt.Sprintf("rank %d: %v", self, failed))
	}
	all, err := t.allGather(mine)
	for _, b := range all {
		if text := strings.TrimRight(string(b), "\x00"); text != "" {
			return strings.ToValidUTF8(text, ""), err
		}
	}
	return "", err
}

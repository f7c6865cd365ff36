package worker

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/internal/sys/awake"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/segment"
)

const (
	stragglerWithin = 30 * time.Second // how long a killed process may take to exit
	segmentMessage  = 64 << 20         // bytes of a segment per broadcast
)

// enter attaches the host's shared state to a new session. Like leave, it does nothing on a nil hostState.
func (h *hostState) enter(s *Session) {
	if h != nil {
		h.session, h.interrupted = s, nil
	}
}

// leave closes the communicator of this host's ranks at the end of a session. The session's mesh must be closed.
func (h *hostState) leave() error {
	if h == nil || h.local == nil {
		return nil
	}
	local := h.local
	h.local = nil
	if local == h.session.comm {
		return nil
	}
	return local.Close()
}

// fence prevents processes that are left over from earlier generations, such as replaced ranks, from writing to the
// host's shared state. It kills any such process that is in the middle of a write.
func (h *hostState) fence() error {
	ctx, cancel := awake.WithTimeoutCause(h.session.ctx, stragglerWithin,
		fmt.Errorf("a replaced rank that was writing the shared state did not exit within %v of being killed", stragglerWithin))
	defer cancel()
	return h.segment.Fence(ctx, h.session.gen.ID)
}

// join brings the shared state up to date, first among the ranks of each host and then across hosts. A rank
// switches to a newer shared-memory segment only after it has received the matching private state, such as counters
// and buffers. Its state therefore stays consistent if another rank is lost meanwhile.
func (h *hostState) join(c *collective.Comm, st *State, all []syncStatus, _ int, first func() error) (err error) {
	mates := c.World().ByHost()[c.World().Hosts[c.Rank()]]
	h.local = c
	if len(mates) < c.Size() {
		if h.local, err = c.Sub(mates); err != nil {
			return err
		}
	}
	local := make([]syncStatus, len(mates))
	for i, r := range mates {
		local[i] = all[r]
	}
	if err := h.joinLocal(st, local); err != nil {
		return err
	}
	if all, err = gather(c, syncStatus{ready: st.ready, torn: st.torn, step: st.step, at: st.position, after: st.after}); err != nil {
		return err
	}
	from, _ := newest(all)
	lacks := func(rank int) bool { return !all[rank].ready || all[rank].step != all[from].step }
	if c.Rank() == from && !st.ready {
		if err := h.createSegment(st); err != nil {
			return err
		}
		if err := first(); err != nil {
			return err
		}
		if st.torn {
			return errTorn
		}
	}
	group, owner := []int{from}, max(slices.Index(mates, from), 0)
	for _, ranks := range c.World().ByHost() {
		if lacks(ranks[0]) && !slices.Contains(ranks, from) {
			group = append(group, ranks[0])
		}
	}
	next, err := h.send(c, group)
	if err == nil && lacks(c.Rank()) {
		next, err = h.offer(owner, next)
	}
	if err != nil {
		return errors.Join(err, next.Close())
	}
	return h.complete(st, next, func() error { return st.joinReplicated(c, all, from, func() error { return nil }) })
}

// joinLocal completes an update of the shared state that a lost rank left unfinished, and sends the host's state to
// the local ranks that lack it.
func (h *hostState) joinLocal(st *State, mates []syncStatus) error {
	holder, behind := newest(mates)
	if !mates[holder].ready {
		return nil
	}
	if err := h.finish(); err != nil {
		return err
	}
	if h.local.Rank() == holder && h.segment == nil { // its state is from an earlier Run
		if err := h.createSegment(st); err != nil {
			return err
		}
	}
	next, err := h.offer(holder, nil)
	if err != nil {
		return err
	}
	if st.ready && st.step == mates[holder].step {
		defer func(after lastStepInfo) { st.after = after }(st.after) // restore it, so that all hosts can agree on it later
		if next != nil {
			if err, next = h.adopt(st, next), nil; err != nil {
				return err
			}
		}
	}
	if !behind {
		return nil
	}
	return h.complete(st, next, func() error { return catchUp(h.local, st, mates, holder, nil) })
}

// finish completes an interrupted change to the shared state. One rank does the work. It is collective on the host.
func (h *hostState) finish() error {
	if h.segment != nil {
		if err := h.fence(); err != nil {
			return err
		}
	}
	knows := []int64{-1}
	if h.unfinished {
		knows[0] = int64(h.local.Rank())
	}
	if err := h.local.AllReduce(kernels.Of(knows), kernels.Max); err != nil || knows[0] < 0 {
		return err
	}
	if int(knows[0]) == h.local.Rank() {
		if err := h.segment.Finish(&h.change); err != nil {
			return fencedOut(err)
		}
	}
	if err := h.local.Barrier(); err != nil {
		return err
	}
	h.unfinished = false
	return nil
}

// send copies the shared state from the first rank of group to the other ranks of group, which has one rank per
// host. On the receiving ranks, it returns a new shared-memory segment with that state.
func (h *hostState) send(c *collective.Comm, group []int) (next *segment.Segment, err error) {
	if len(group) == 1 || !slices.Contains(group, c.Rank()) {
		return nil, nil
	}
	if c, err = c.Sub(group); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	broadcast := func(data []byte) error {
		for message := range slices.Chunk(data, segmentMessage) {
			if err := c.Broadcast(kernels.Of(message), 0); err != nil {
				return fmt.Errorf("the shared state: %w", err)
			}
		}
		return nil
	}
	if c.Rank() == 0 {
		return nil, broadcast(h.window.Bytes)
	}
	return segment.Create(h.bytes, broadcast)
}

// offer makes all ranks of the host open a shared-memory segment that belongs to one of them. The argument owner is
// that rank's local index. The owner passes a new segment to share, or nil to share its current one. offer returns
// the segment, or nil on ranks that already map it. It is collective on the host.
func (h *hostState) offer(owner int, fresh *segment.Segment) (next *segment.Segment, err error) {
	var offer segment.Offer
	next = fresh
	if fresh != nil {
		offer = fresh.Offer()
	} else if h.local.Rank() == owner {
		offer = h.segment.Offer()
	}
	var refused error
	if err = h.local.Broadcast(kernels.Of(offer[:]), owner); err == nil && next == nil && !h.segment.Is(offer) {
		next, refused = segment.Open(offer)
	}
	for range 2 { // if the owner reaches the second barrier, it was alive during all open attempts
		if err == nil {
			err = h.local.Barrier()
		}
	}
	if err == nil && refused != nil {
		err = BadInput(fmt.Errorf("worker.State: ShareState: the ranks of a host cannot share memory (%w): "+
			"run them as one user in one container, or remove ShareState", refused))
	}
	if err != nil {
		return nil, errors.Join(err, next.Close())
	}
	return next, nil
}

// complete finishes a state transfer. It calls the receive callback to transfer the private part of the state, such
// as counters and buffers. If this rank has received that part, it then switches to the given shared-memory
// segment, unless that is nil.
func (h *hostState) complete(st *State, next *segment.Segment, receive func() error) error {
	all, ready, step := st.all, st.ready, st.step
	st.all = h.own
	err := receive()
	st.all = all
	if next == nil || !st.ready || ready && st.step == step {
		return errors.Join(err, next.Close())
	}
	if failed := h.adopt(st, next); failed != nil {
		return failed
	}
	return err
}

// outvote resolves mismatches between the ranks' tensors under ShareState. For a tensor in shared memory, it takes
// a majority vote with one vote per host. It returns the mismatches in all other tensors to the caller.
//
// Hosts in the minority discard their state and receive a new copy in the next generation. They do not repair it in
// place, because such a repair could be left half done.
func (s *Session) outvote(splits []mismatch) (others []mismatch, err error) {
	h, world := s.st.host, s.comm.World()
	if h == nil {
		return splits, nil
	}
	var lost []mismatch
	hosts := world.ByHost()
	for _, x := range splits {
		name := s.verifier.tensors[x.tensor].Name
		if slices.ContainsFunc(h.own, func(t Tensor) bool { return t.Name == name }) {
			others = append(others, x)
			continue
		}
		for i, g := range x.groups {
			x.groups[i] = slices.DeleteFunc(g, func(r int) bool { return hosts[world.Hosts[r]][0] != r })
		}
		x.groups = slices.DeleteFunc(x.groups, func(g []int) bool { return len(g) == 0 })
		slices.SortStableFunc(x.groups, func(a, b []int) int { return len(b) - len(a) })
		if _, ok := x.from(); !ok {
			return nil, s.undecided(x)
		}
		if len(x.groups) > 1 {
			lost = append(lost, x)
		}
	}
	if lost == nil {
		return others, nil
	}
	for _, x := range lost {
		if slices.Contains(x.odd(), hosts[world.Hosts[s.rank]][0]) {
			s.st.ready, s.st.torn = false, true
		}
	}
	return nil, restartError{fmt.Sprintf("before step %d, %s: that host copies the state from the other hosts; if this recurs, test its memory",
		s.st.step+1, s.difference(lost))}
}

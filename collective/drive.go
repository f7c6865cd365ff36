package collective

import (
	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/topology"
)

// drive executes the current program (a compiled plan) on the caller's goroutine. Each track has a send cursor and
// a receive cursor, and drive advances each in turn as far as it can without blocking. Only when no cursor makes
// progress does it block, on all of them at once.
//
//	send     ──p0──p1──┤ waits until the data to send has been received, or for buffer space
//	receive  ──p0──┤     waits for data, or until the data it overwrites has been sent
func (e *executor) drive() fault {
	tracks := e.prog.tracks
	for len(e.tracks) < len(tracks) {
		e.tracks = append(e.tracks, trackState{})
	}
	for t := range e.tracks {
		e.tracks[t].out, e.tracks[t].in = cursor{}, cursor{}
	}
	for {
		moved, left := false, false
		for t := range tracks {
			turn, steps := &e.tracks[t], tracks[t]
			sent, err := e.push(turn, steps)
			if err != nil {
				return fault{turn.out.step, err}
			}
			received, err := e.pull(turn, steps)
			if err != nil {
				return fault{turn.in.step, err}
			}
			moved = moved || sent || received
			left = left || turn.out.step < len(steps) || turn.in.step < len(steps)
		}
		switch {
		case moved:
			e.waiting.Tries = 0
		case !left:
			return fault{}
		default:
			if err := e.wait(); err != nil {
				return fault{e.waited(), err}
			}
		}
	}
}

// wait blocks until one of the connections with a transfer in progress can send or receive more. At least one
// cursor is waiting for a connection rather than for another cursor, because plans have no cyclic dependencies.
func (e *executor) wait() error {
	e.waiting.Reset()
	for t := range e.prog.tracks {
		turn := &e.tracks[t]
		if turn.out.flow != nil {
			e.waiting.Out = append(e.waiting.Out, turn.out.flow)
		}
		if turn.in.flow != nil {
			e.waiting.In = append(e.waiting.In, turn.in.flow)
		}
	}
	return e.prog.waiter.Wait(&e.waiting)
}

// waited returns the index of a plan step that is blocked on a connection, for the error message when executor.wait
// fails. It prefers a blocked receive to a blocked send.
func (e *executor) waited() (step int) {
	for t := range e.prog.tracks {
		switch turn := &e.tracks[t]; {
		case turn.in.flow != nil:
			return turn.in.step
		case turn.out.flow != nil:
			step = turn.out.step
		}
	}
	return step
}

// trackState is the executor's progress through one track, which is one of a plan's concurrent sequences of steps.
type trackState struct {
	out, in cursor
	scratch []byte // received data that cannot be reduced into place yet
}

// A cursor is the executor's position in either the sends or the receives of one track of a plan.
type cursor struct {
	step int
	at   uint64         // position reached; see mark
	open bool           // iteration over the step's pieces has started
	busy bool           // a piece is in flight
	call bool           // the piece is sent with a blocking call
	flow transport.Flow // flow to wait for; nil while waiting for another cursor

	pieces    pieces
	piece     []byte
	tag       transport.Tag
	fold      transport.Fold
	inScratch bool // the piece is received into scratch memory and reduced later
	whole     bool // the entire message is received into scratch memory
	held      bool // the piece has arrived but is not reduced yet
}

// mark encodes a cursor position as an integer, so that positions can be compared. The position is a step index and
// the number of bytes of that step that have been transferred. The end of a step is encoded as the start of the
// next.
func mark(step, bytes int) uint64 { return uint64(step)<<40 | uint64(bytes) }

// nextStep advances the cursor to the next step.
func (c *cursor) nextStep() {
	c.step++
	c.open = false
	c.at = mark(c.step, 0)
}

// reached reports whether a send or receive that has dependency w may transfer its message up to byte offset hi. c
// is the progress in the opposite direction, which w waits for: data must be received before it is forwarded, and
// sent before it is overwritten. An empty message, as in a barrier, must wait until the step that w refers to is
// complete.
func (c *cursor) reached(w dependency, hi int) bool {
	return w.step < 0 || c.step > w.step || hi > 0 && c.at >= w.mark(hi)
}

// passed reports whether all the steps in refs, which belong to other tracks of the plan, have finished sending and
// receiving.
func (e *executor) passed(refs []topology.Ref) bool {
	for _, r := range refs {
		if t := &e.tracks[r.Track]; t.out.step <= r.Step || t.in.step <= r.Step {
			return false
		}
	}
	return true
}

// push sends as much of track t's current message piece (one frame) as it can without blocking. It reports whether
// it made progress.
func (e *executor) push(t *trackState, steps []step) (bool, error) {
	c := &t.out
	c.flow = nil
	passed := false
	for !c.busy {
		if c.step == len(steps) {
			return passed, nil
		}
		s := &steps[c.step]
		if !c.open && !e.passed(s.after) {
			return passed, nil
		}
		if s.to == nil {
			c.nextStep()
			passed = true
			continue
		}
		if !c.open {
			c.pieces, c.open = e.pieces(s.send), true
			if !c.pieces.next() {
				c.nextStep()
				passed = true
				continue
			}
		}
		if !t.in.reached(s.behind, c.pieces.hi) {
			return passed, nil
		}
		c.piece, c.tag, c.busy = c.pieces.bytes(), e.tagged(s.sendNo), true
		// A blocking send of a small frame cannot deadlock here. The rank that is furthest behind in the plan has
		// no older frame in flight to any peer, so its send returns immediately.
		c.call = e.prog.calls && len(c.piece) <= transport.EagerBytes && t.in.step >= c.step
	}
	flow := steps[c.step].out
	moved, done, err := 0, true, error(nil)
	if c.call {
		err = flow.Send(c.tag, c.piece)
	} else {
		moved, done, err = flow.Push(c.tag, c.piece)
	}
	if err != nil {
		return false, err
	}
	if !done {
		c.flow = flow
		return passed || moved > 0, nil
	}
	c.busy = false
	c.at = mark(c.step, c.pieces.hi)
	if !c.pieces.next() {
		c.nextStep()
	}
	return true, nil
}

// pull receives as much of track t's current message piece (one frame) as has arrived. It reports whether it made
// progress.
func (e *executor) pull(t *trackState, steps []step) (bool, error) {
	c := &t.in
	c.flow = nil
	passed := false
	for !c.busy {
		if c.step == len(steps) {
			return passed, nil
		}
		s := &steps[c.step]
		if !c.open && !e.passed(s.after) {
			return passed, nil
		}
		if s.from == nil {
			c.nextStep()
			passed = true
			continue
		}
		if !c.open {
			c.pieces, c.open = e.pieces(s.recv), true
			if !c.pieces.next() {
				c.nextStep()
				passed = true
				continue
			}
			c.whole = s.apart && !s.ahead.exact && !t.out.reached(s.ahead, 0)
		}
		if !e.place(t, s) {
			return passed, nil
		}
	}
	s := &steps[c.step]
	if c.held {
		return e.commit(t, s) || passed, nil
	}
	moved, done, err := s.in.Pull(c.tag, c.piece, c.fold)
	if err != nil {
		return false, err
	}
	if !done {
		c.flow = s.in
		return passed || moved > 0, nil
	}
	if c.inScratch {
		c.held = true
		e.commit(t, s)
		return true, nil
	}
	e.arrived(c)
	return true, nil
}

// place chooses the destination for the next frame that step s receives. That is the frame's final position in the
// vector, or scratch memory if the data at that position has not been sent yet. It returns false if the receive
// must wait for a send instead.
func (e *executor) place(t *trackState, s *step) bool {
	c := &t.in
	c.piece, c.fold, c.inScratch = c.pieces.bytes(), e.folding(s), false
	switch {
	case c.whole:
		c.piece, c.fold, c.inScratch = t.room(len(c.pieces.all))[c.pieces.lo:c.pieces.hi], nil, true
	case t.out.reached(s.ahead, c.pieces.hi):
	case s.apart:
		c.piece, c.fold, c.inScratch = t.room(c.pieces.hi-c.pieces.lo), nil, true
	default:
		return false
	}
	c.tag, c.busy = e.tagged(s.recvNo), true
	return true
}

// commit reduces data that step s received into scratch memory into its final position in the vector. It returns
// false if the data at that position has not been sent yet.
func (e *executor) commit(t *trackState, s *step) bool {
	c := &t.in
	to, last := c.pieces.bytes(), true
	if c.whole {
		to, last = c.pieces.all, c.pieces.hi == len(c.pieces.all)
	}
	if last {
		if !t.out.reached(s.ahead, c.pieces.hi) {
			return false
		}
		if len(to) > 0 {
			e.fold(to, t.scratch[:len(to)])
		}
	}
	c.held = false
	e.arrived(c)
	return true
}

// arrived advances the receive cursor c past the message piece that has just been received.
func (e *executor) arrived(c *cursor) {
	c.busy = false
	if !c.whole {
		c.at = mark(c.step, c.pieces.hi)
	}
	if !c.pieces.next() {
		c.nextStep()
	}
}

// room returns the track's scratch buffer with the given length. The contents are preserved unless the buffer must
// grow.
func (t *trackState) room(bytes int) []byte {
	if cap(t.scratch) < bytes {
		t.scratch = make([]byte, bytes)
	}
	return t.scratch[:bytes]
}

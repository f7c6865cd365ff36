package topology

import (
	"fmt"
	"strings"
)

// An interpreter executes the plans of all ranks symbolically, for Verify. A chunk holds a tree of the
// contributions that were reduced into it, rather than numbers.
type interpreter struct {
	c      Collective
	plans  []Plan
	chunks int
	values [2][]expression // [buffer][rank·chunks + chunk]
	forest *expressions
	actors [][]actor // [rank][track]
	queue  []*actor
}

// An actor is the interpreter's execution state for one track (sequence of steps) of one rank's plan.
type actor struct {
	rank, track    int
	steps          []Step
	pc             int
	begun          bool // the step's dependencies are met and content has been captured
	sent, received bool
	content        []expression // the data to send, as of the start of the step
	queued         bool
}

func newInterpreter(c Collective, plans []Plan) *interpreter {
	r := &interpreter{c: c, plans: plans, chunks: plans[0].Chunks, forest: newExpressions(len(plans))}
	for b := range r.values {
		if b == 1 && c.Kind != AllToAll {
			break
		}
		r.values[b] = make([]expression, len(plans)*r.chunks)
		for i := range r.values[b] {
			r.values[b][i] = nothing
			if rank, chunk := i/r.chunks, i%r.chunks; b == 0 && c.holds(rank, chunk) {
				r.values[b][i] = expression(rank)
			}
		}
	}
	r.actors = make([][]actor, len(plans))
	for rank, p := range plans {
		r.actors[rank] = make([]actor, len(p.Tracks))
		for t, steps := range p.Tracks {
			a := &r.actors[rank][t]
			*a = actor{rank: rank, track: t, steps: steps}
			r.enqueue(a)
		}
	}
	return r
}

// holds reports whether a rank starts the operation with input data in the given chunk of buffer 0, the operation's
// data buffer.
func (c Collective) holds(rank, chunk int) bool {
	switch c.Kind {
	case Broadcast, Scatter:
		return rank == c.Root
	case AllGather, Gather:
		return rank == chunk
	}
	return true
}

func (r *interpreter) enqueue(a *actor) {
	if !a.queued {
		a.queued = true
		r.queue = append(r.queue, a)
	}
}

// play executes the plans symbolically until no track of any rank can make progress. It returns a deadlock error if
// any steps remain.
func (r *interpreter) play() error {
	for len(r.queue) > 0 {
		a := r.queue[len(r.queue)-1]
		r.queue = r.queue[:len(r.queue)-1]
		a.queued = false
		if err := r.advance(a); err != nil {
			return err
		}
	}
	for rank := range r.actors {
		for t := range r.actors[rank] {
			if a := &r.actors[rank][t]; a.pc < len(a.steps) {
				return r.stuck(a)
			}
		}
	}
	return nil
}

// advance executes the steps of one rank's track, a, until it must wait for a peer or for another track.
func (r *interpreter) advance(a *actor) error {
	for a.pc < len(a.steps) {
		s := &a.steps[a.pc]
		if !a.begun {
			if !r.met(a.rank, s.After) {
				return nil
			}
			if err := r.begin(a, s); err != nil {
				return err
			}
		}
		if p := r.peer(s.SendTo, a.track); !a.sent && p != nil && p.begun && !p.received && p.steps[p.pc].RecvFrom == a.rank {
			if err := r.pass(a, p); err != nil {
				return err
			}
			r.enqueue(p)
		}
		if p := r.peer(s.RecvFrom, a.track); !a.received && p != nil && p.begun && !p.sent && p.steps[p.pc].SendTo == a.rank {
			if err := r.pass(p, a); err != nil {
				return err
			}
			r.enqueue(p)
		}
		if !a.sent || !a.received {
			return nil
		}
		a.begun = false
		a.pc++
		for t := range r.actors[a.rank] {
			if t != a.track { // the other track may be waiting for this step
				r.enqueue(&r.actors[a.rank][t])
			}
		}
	}
	return nil
}

// peer returns the execution state of the given track of rank's plan, or nil if that track has no steps left.
func (r *interpreter) peer(rank, track int) *actor {
	if rank == None || track >= len(r.actors[rank]) {
		return nil
	}
	if p := &r.actors[rank][track]; p.pc < len(p.steps) {
		return p
	}
	return nil
}

func (r *interpreter) met(rank int, after []Ref) bool {
	for _, ref := range after {
		if r.actors[rank][ref.Track].pc <= ref.Step {
			return false
		}
	}
	return true
}

func (r *interpreter) begin(a *actor, s *Step) error {
	a.begun, a.sent, a.received = true, s.SendTo == None, s.RecvFrom == None
	if a.sent {
		return nil
	}
	a.content = append(a.content[:0], r.cells(a.rank, s.Send)...)
	for i, e := range a.content {
		if e == nothing {
			return stepError(a.rank, a.track, a.pc, "sends chunk %d, which holds nothing yet, to rank %d", s.Send.Lo+i, s.SendTo)
		}
	}
	return nil
}

func (r *interpreter) cells(rank int, s Span) []expression {
	return r.values[s.Buf][rank*r.chunks+s.Lo : rank*r.chunks+s.Hi]
}

// pass symbolically delivers the message of the sender's current step (from) to the receiver's current step (to).
// The message's chunks overwrite the receiver's chunks, or are reduced into them.
func (r *interpreter) pass(from, to *actor) error {
	out, in := &from.steps[from.pc], &to.steps[to.pc]
	if err := r.agree(from, to, out.Send, in.Recv); err != nil {
		return err
	}
	from.sent, to.received = true, true
	cells := r.cells(to.rank, in.Recv)
	for i, e := range from.content {
		switch {
		case !in.Reduce:
			cells[i] = e
		case cells[i] == nothing:
			return stepError(to.rank, to.track, to.pc, "reduces into chunk %d, which holds nothing yet", in.Recv.Lo+i)
		default:
			cells[i] = r.forest.fold(cells[i], e)
		}
	}
	return nil
}

// agree returns an error unless the chunks that a message's sender sends (out) are the chunks that its receiver
// expects (in). The two lengths then match regardless of how the data is divided into chunks.
func (r *interpreter) agree(from, to *actor, out, in Span) error {
	same := out.Lo == in.Lo && out.Hi == in.Hi
	if r.c.Kind == AllToAll { // each pair's data has its own length and must not be forwarded
		same = out == Span{0, to.rank, to.rank + 1} && in == Span{1, from.rank, from.rank + 1}
	}
	if same {
		return nil
	}
	return stepError(to.rank, to.track, to.pc, "receives chunks [%d, %d) from rank %d, whose step %d sends chunks [%d, %d)",
		in.Lo, in.Hi, from.rank, from.pc, out.Lo, out.Hi)
}

// stuck returns a deadlock error for the blocked track a. The message follows the chain of waits from a until the
// chain loops or ends.
func (r *interpreter) stuck(a *actor) error {
	var chain []string
	first := a
	for visited := map[*actor]bool{}; !visited[a] && len(chain) < 8; {
		visited[a] = true
		s := &a.steps[a.pc]
		where := fmt.Sprintf("rank %d track %d step %d", a.rank, a.track, a.pc)
		if !a.begun {
			for _, ref := range s.After {
				if next := &r.actors[a.rank][ref.Track]; next.pc <= ref.Step {
					chain = append(chain, fmt.Sprintf("%s waits for step %d of track %d", where, ref.Step, ref.Track))
					a = next
					break
				}
			}
			continue
		}
		peer, does := s.RecvFrom, "waits to receive from"
		if a.received {
			peer, does = s.SendTo, "waits to send to"
		}
		chain = append(chain, fmt.Sprintf("%s %s rank %d", where, does, peer))
		next := r.peer(peer, a.track)
		if next == nil {
			chain = append(chain, fmt.Sprintf("rank %d has no more steps on track %d", peer, a.track))
			break
		}
		a = next
	}
	return stepError(first.rank, first.track, first.pc, "deadlock: %s", strings.Join(chain, "; "))
}

// result returns an error unless every rank ends with the data that the collective operation requires.
func (r *interpreter) result() error {
	seen := make([]bool, len(r.plans))
	checked := make(map[expression]bool)
	reference := make([]expression, r.chunks)
	for rank := range r.plans {
		for chunk := range r.chunks {
			if !r.c.promises(rank, chunk) {
				continue
			}
			got := r.values[0][rank*r.chunks+chunk]
			if r.c.Kind == AllToAll {
				got = r.values[1][rank*r.chunks+chunk]
			}
			if want, one := r.c.source(chunk); one {
				if got != expression(want) {
					return fmt.Errorf("rank %d: chunk %d ends as %s: want rank %d's", rank, chunk, r.describe(got), want)
				}
				continue
			}
			if !checked[got] {
				if err := r.forest.complete(got, seen); err != nil {
					return fmt.Errorf("rank %d: chunk %d %w", rank, chunk, err)
				}
				checked[got] = true
			}
			if rank == 0 {
				reference[chunk] = got
			} else if r.c.Kind == AllReduce && got != reference[chunk] {
				return fmt.Errorf("rank %d: chunk %d is reduced in a different order than on rank 0: %s versus %s",
					rank, chunk, r.describe(got), r.describe(reference[chunk]))
			}
		}
	}
	return nil
}

// promises reports whether the collective defines the final content of a rank's chunk.
func (c Collective) promises(rank, chunk int) bool {
	switch c.Kind {
	case Reduce, Gather:
		return rank == c.Root
	case ReduceScatter, Scatter:
		return rank == chunk
	case AllToAll:
		return rank != chunk
	}
	return true
}

// source returns the rank whose data a chunk must hold at the end of the operation. If the chunk must hold a
// reduction over all ranks instead, the second result is false.
func (c Collective) source(chunk int) (rank int, one bool) {
	switch c.Kind {
	case Broadcast, Scatter:
		return c.Root, true
	case AllGather, Gather, AllToAll:
		return chunk, true
	}
	return 0, false
}

func (r *interpreter) describe(e expression) string {
	if e == nothing {
		return "nothing"
	}
	if text := r.forest.text(e); text != "" {
		return text[2:]
	}
	return fmt.Sprintf("a reduction of %d contributions", r.forest.nodes[e].leaves)
}

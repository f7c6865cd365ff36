package collective

import (
	"fmt"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/topology"
)

// A program is a [topology.Plan] compiled for one lane. Peer ranks are resolved to connections, and the send and
// the receive of each step have explicit dependencies.
//
// A plan consists of tracks, which are concurrent sequences of steps. Each step sends and receives at the same
// time. If the steps were executed literally, each would wait for its slower direction. Only two orderings are
// really needed: data must be received before it is forwarded, and it must be sent before it is overwritten. A
// track therefore runs as two ordered streams, one of sends and one of receives. They wait for each other only
// where they access the same data.
//
// A plan divides the buffer into chunks, and each message is sent in pieces (p0, p1, …). If a send and a receive
// cover exactly the same chunks, the streams synchronize per piece. One piece is then forwarded while the next is
// still arriving:
//
//	receive  | chunk 3: p0 p1 p2 p3 | chunk 2: p0 p1 p2 p3 | …
//	send     | chunk 0 …            |  chunk 3: p0 p1 p2 p3  | …
type program struct {
	chunks int
	tracks [][]step
	touch  [2]chunkRange    // range of chunks that the steps touch, per buffer
	waiter transport.Waiter // waits for the steps' flows
	calls  bool             // send small frames with blocking calls
}

// A chunkRange is the range [lo, hi) of the chunks into which a plan divides a buffer.
type chunkRange struct{ lo, hi int }

type step struct {
	to, from   transport.Conn // nil if the step does not send or does not receive
	out, in    transport.Flow // the same connections, as non-blocking flows
	send, recv topology.Span
	reduce     bool
	// Per-peer message numbers for the frame tags. The sender and the receiver count them identically.
	sendNo, recvNo uint16

	// behind is the last earlier step that receives into data that this step sends. That data must arrive before it
	// is sent.
	behind dependency
	// ahead is the last earlier step that sends data that this step receives into. That data must be sent before it
	// is overwritten.
	ahead dependency
	// apart is set if this step receives into data that it also sends. The incoming data then goes to scratch
	// memory, and is reduced into place after the old data has been sent.
	apart bool

	after []topology.Ref
}

// A dependency makes a send wait for the receive of an earlier step on the same track, or a receive wait for an
// earlier send. If exact is set, both cover the same chunks, and each piece of the message waits only for the
// matching piece.
type dependency struct {
	step  int // -1 if there is no dependency
	exact bool
}

// mark returns the position (see the function mark) that the awaited transfer must reach before the message that
// has dependency w may transfer its first hi bytes.
func (w dependency) mark(hi int) uint64 {
	if w.exact {
		return mark(w.step, hi)
	}
	return mark(w.step+1, 0)
}

func overlap(a, b topology.Span) bool {
	return a.Buf == b.Buf && a.Lo < b.Hi && b.Lo < a.Hi
}

// compile turns plan p into a program for mesh. The callback connect returns the connection to a peer for one of
// the plan's tracks. Connections that have only blocking calls are wrapped in the non-blocking adapters of pumps.
func compile(p topology.Plan, mesh transport.Mesh, pumps *pumps, connect func(track, peer int) (transport.Conn, error)) (*program, error) {
	g := &program{chunks: p.Chunks, tracks: make([][]step, len(p.Tracks))}
	for i := range g.touch {
		g.touch[i] = chunkRange{lo: p.Chunks}
	}
	for t, steps := range p.Tracks {
		if len(steps) >= 1<<16 {
			return nil, fmt.Errorf("the plan has %d steps on track %d, but a frame tag allows at most %d", len(steps), t, 1<<16-1)
		}
		sent, received := map[int]uint16{}, map[int]uint16{}
		made := make([]step, len(steps))
		g.tracks[t] = made
		for k, s := range steps {
			d := step{send: s.Send, recv: s.Recv, reduce: s.Reduce, after: s.After, behind: dependency{step: -1}, ahead: dependency{step: -1}}
			var err error
			if s.SendTo != topology.None {
				if d.to, err = connect(t, s.SendTo); err != nil {
					return nil, err
				}
				d.sendNo = sent[s.SendTo]
				sent[s.SendTo]++
				g.span(s.Send)
				d.behind = last(made[:k], s.Send, false)
			}
			if s.RecvFrom != topology.None {
				if d.from, err = connect(t, s.RecvFrom); err != nil {
					return nil, err
				}
				d.recvNo = received[s.RecvFrom]
				received[s.RecvFrom]++
				g.span(s.Recv)
				d.ahead = last(made[:k], s.Recv, true)
				if d.to != nil && overlap(s.Send, s.Recv) {
					d.apart = true
					d.ahead = dependency{step: k, exact: s.Send == s.Recv}
				}
			}
			made[k] = d
		}
	}
	var ok bool
	if g.waiter, ok = mesh.(transport.Waiter); !ok || len(g.tracks) > transport.MaxFlows || !g.flow(native) {
		g.waiter, g.calls = pumps, len(g.tracks) == 1
		g.flow(pumps.flow)
	}
	return g, nil
}

// native returns the transport's own Flow for c, or nil if c has only blocking calls.
func native(c transport.Conn) transport.Flow {
	f, _ := c.(transport.Flow)
	return f
}

// flow converts the connections of every step to non-blocking transport.Flow values with the given function, and
// stores them in the step. It returns false if that function returns nil for any connection.
func (g *program) flow(of func(transport.Conn) transport.Flow) (all bool) {
	for _, steps := range g.tracks {
		for k := range steps {
			s := &steps[k]
			if s.to != nil {
				s.out = of(s.to)
			}
			if s.from != nil {
				s.in = of(s.from)
			}
			if s.to != nil && s.out == nil || s.from != nil && s.in == nil {
				return false
			}
		}
	}
	return true
}

// span widens g.touch, the range of chunks that the program accesses, to include the chunks of s.
func (g *program) span(s topology.Span) {
	if s.Hi <= s.Lo {
		return
	}
	t := &g.touch[s.Buf]
	t.lo, t.hi = min(t.lo, s.Lo), max(t.hi, s.Hi)
}

// last returns a dependency on the last of the given steps that accesses any of the buffer chunks in s. It
// considers the chunks that the steps send if sends is true, and otherwise those that they receive. If no step
// matches, the dependency's step is -1.
func last(steps []step, s topology.Span, sends bool) dependency {
	for k := len(steps) - 1; k >= 0; k-- {
		conn, other := steps[k].from, steps[k].recv
		if sends {
			conn, other = steps[k].to, steps[k].send
		}
		if conn != nil && overlap(s, other) {
			return dependency{step: k, exact: s == other}
		}
	}
	return dependency{step: -1}
}

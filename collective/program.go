package collective

import (
	"fmt"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/topology"
)

// A program is a plan compiled for one lane. Peer ranks are resolved to connections, and the send and the receive
// of each step have explicit dependencies.
//
// The steps of a plan are full duplex and sequential. If they were executed literally, each step would wait for its
// slower direction. Only two orderings are really needed: data must be received before it is forwarded, and it must
// be sent before it is overwritten. A track therefore runs as two ordered streams, one of sends and one of
// receives, which wait for each other only where their spans overlap. If the spans are identical, the streams
// synchronize per piece, so that one piece is forwarded while the next is still arriving.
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

// A chunkRange is the chunks [lo, hi).
type chunkRange struct{ lo, hi int }

type step struct {
	to, from   transport.Conn // nil if the step does not send or does not receive
	out, in    transport.Flow // the same connections, as non-blocking flows
	send, recv topology.Span
	reduce     bool
	// Per-peer message numbers for the frame tags. The sender and the receiver count them identically.
	sendNo, recvNo uint16

	// behind is the last earlier receive that overlaps send. Its data must arrive before the send starts.
	behind dependency
	// ahead is the last earlier send that overlaps recv. Its data must be sent before it is overwritten.
	ahead dependency
	// apart is set if this step's own send and recv overlap. The incoming data is then received into scratch
	// memory, and reduced into place after the old data has been sent.
	apart bool

	after []topology.Ref
}

// A dependency refers to a step in the opposite direction of the same track. If exact is set, the two spans are
// identical and the dependency is tracked per piece.
type dependency struct {
	step  int // -1 if there is no dependency
	exact bool
}

// mark returns the position that the opposite direction must reach before the piece that ends at byte hi of the
// span can proceed.
func (w dependency) mark(hi int) uint64 {
	if w.exact {
		return mark(w.step, hi)
	}
	return mark(w.step+1, 0)
}

func overlap(a, b topology.Span) bool {
	return a.Buf == b.Buf && a.Lo < b.Hi && b.Lo < a.Hi
}

// compile turns plan p into a program for mesh. It uses pumps if the connections have only blocking calls. connect
// returns a track's connection to a peer.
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

// flow sets the non-blocking transport.Flow of every step's connections, using the given function to convert each
// connection. It returns false if that function returns nil for any of them.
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

// span extends the range of chunks that the program touches, g.touch, to cover s.
func (g *program) span(s topology.Span) {
	if s.Hi <= s.Lo {
		return
	}
	t := &g.touch[s.Buf]
	t.lo, t.hi = min(t.lo, s.Lo), max(t.hi, s.Hi)
}

// last returns a dependency on the last of steps whose span overlaps s. It compares the steps' send spans if sends
// is set, and otherwise their receive spans.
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

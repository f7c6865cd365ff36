package topology

// A script is the compact form of an operation's plans that the simulator runs. It has byte counts instead of
// spans, and explicit dependencies for each send and receive. It does not reference the plans, so the plans of
// thousands of ranks need not be in memory together.
type script struct {
	world    World
	links    *Links
	bounds   []int64 // byte offset of each chunk
	symmetry symmetry
	keep     bool // keep empty steps too, so that step indices match the plans

	first  []int32 // index of each rank's first track, plus a final end index
	tracks []scriptTrack
	moves  []move
	refs   []Ref
	costs  []Link // distinct links that the moves use

	host   []int32        // host of each simulated rank, numbered densely from 0
	rack   []int32        // rack of each simulated rank
	pairs  map[Link]int32 // index in costs
	chunks int
}

// A scriptTrack is a sequence of sends and receives that one rank executes in order (a track of its [Plan]), in the
// simulator's compact form. Its steps are script.moves[lo:hi].
type scriptTrack struct {
	rank, lo, hi int32 // rank is the number within the simulation
	inline       bool  // each step sends first and then receives
}

// A move is one plan step in the simulator's compact form. Its send and its receive proceed independently, except
// that data must be received before it is forwarded, and a track's sends and receives each stay in order.
type move struct {
	out, in  int64 // bytes sent and received
	to       int32 // simulated rank that receives the message
	key      int32 // sender's number from the receiver's point of view
	from     int32 // key of the message that this move receives
	behind   int32 // last earlier move that received any of the data to send, or −1
	refs     int32 // index in script.refs of the first dependency
	link     int32 // index in script.costs
	after    uint16
	exact    bool // behind receives exactly the data to send, so it is forwarded piece by piece
	apart    bool // the received data is reduced into the span being sent
	reduce   bool
	far      bool // the message goes to another host
	farthest bool // the message goes to another rack
}

// newScript returns an empty simulator input (see script) for an operation of the given size. The argument shape is
// any one rank's plan, from which newScript takes the number of chunks. The symmetry selects the ranks to simulate.
func newScript(w World, l *Links, bytes int64, shape Plan, turn symmetry) *script {
	if len(shape.Tracks) > 1 {
		l = l.inTracks()
	}
	s := &script{world: w, links: l, bounds: cuts(bytes, shape), symmetry: turn, chunks: shape.Chunks, pairs: make(map[Link]int32)}
	n := turn.size(w)
	s.host, s.rack = make([]int32, n), make([]int32, n)
	for h, ranks := range w.ByHost() {
		for _, rank := range ranks {
			if number := turn.number(rank); number < n {
				s.host[number], s.rack[number] = int32(h), int32(l.rack(w.Hosts[rank]))
			}
		}
	}
	return s
}

// add appends a rank's plan to the script. Ranks must be added in the order of their numbers in the simulation (see
// symmetry.number).
func (s *script) add(p Plan) {
	s.first = append(s.first, int32(len(s.tracks)))
	widest := 0
	for _, steps := range p.Tracks {
		for i := range steps {
			if steps[i].SendTo != None {
				widest = max(widest, steps[i].Send.Hi-steps[i].Send.Lo)
			}
			if steps[i].RecvFrom != None {
				widest = max(widest, steps[i].Recv.Hi-steps[i].Recv.Lo)
			}
		}
	}
	inline := int64(widest)*s.longest() <= s.links.InlineBytes
	refs := len(s.refs)
	kept := make([][]int32, len(p.Tracks))
	for i, steps := range p.Tracks {
		kept[i] = s.track(p.Rank, steps, inline, len(p.Tracks) > 1)
	}
	// Redirect dependencies on omitted steps to the preceding step.
	for i := refs; i < len(s.refs); i++ {
		if k := kept[s.refs[i].Track]; k != nil {
			s.refs[i].Step = int(k[s.refs[i].Step]) - 1 // −1 means no dependency
		}
	}
}

// reserve preallocates space for n ranks whose plans are about as long as p.
func (s *script) reserve(n int, p Plan) {
	s.first = make([]int32, 0, n+1)
	s.tracks = make([]scriptTrack, 0, n*len(p.Tracks))
	moving := 0
	for _, steps := range p.Tracks {
		for i := range steps {
			if s.bytes(steps[i].SendTo, steps[i].Send) > 0 || s.bytes(steps[i].RecvFrom, steps[i].Recv) > 0 {
				moving++
			}
		}
	}
	s.moves = make([]move, 0, n*(moving+2))
}

// end completes the script's index of tracks by rank. It must be called after all ranks have been added.
func (s *script) end() { s.first = append(s.first, int32(len(s.tracks))) }

// longest returns the size of the largest chunk in bytes.
func (s *script) longest() int64 {
	return 4 * ((s.bounds[s.chunks]/4 + int64(s.chunks) - 1) / int64(max(1, s.chunks)))
}

func (s *script) bytes(peer int, span Span) int64 {
	if peer == None {
		return 0
	}
	return s.bounds[span.Hi] - s.bounds[span.Lo]
}

// track converts one track (sequence of steps) of a rank's plan to the simulator's compact form, and appends it to
// the script. It omits steps that transfer no data, unless s.keep is set. If inline is set, each step sends first
// and then receives.
//
// The result lets the caller renumber dependencies between steps: kept[i] is how many of steps 0 through i were not
// omitted. The result is nil if the argument asked is false or s.keep is set.
func (s *script) track(rank int, steps []Step, inline, asked bool) (kept []int32) {
	lo := len(s.moves)
	received := s.receipts(steps)
	if asked && !s.keep {
		kept = make([]int32, len(steps))
	}
	refs := len(s.refs) // a move inherits the dependencies of the omitted steps before it
	for i := range steps {
		step := &steps[i]
		m := move{behind: -1, reduce: step.Reduce}
		m.out, m.in = s.bytes(step.SendTo, step.Send), s.bytes(step.RecvFrom, step.Recv)
		s.refs = append(s.refs, step.After...)
		if m.out > 0 || m.in > 0 || s.keep {
			m.refs, m.after = int32(refs), uint16(len(s.refs)-refs)
			refs = len(s.refs)
			s.move(rank, step, m, received)
		}
		if kept != nil {
			kept[i] = int32(len(s.moves) - lo)
		}
	}
	s.tracks = append(s.tracks, scriptTrack{int32(s.symmetry.number(rank)), int32(lo), int32(len(s.moves)), inline})
	return kept
}

// move appends m, the simulator's form of one step of rank's plan, to the script. It first fills in m's peers, its
// network link, and the earlier step that receives the data that m sends.
func (s *script) move(rank int, step *Step, m move, received *receipts) {
	if m.out > 0 {
		src, dst := s.world.Hosts[rank], s.world.Hosts[step.SendTo]
		m.to, m.key = s.symmetry.sends(rank, step.SendTo)
		m.far, m.farthest = src != dst, s.links.rack(src) != s.links.rack(dst)
		m.link = s.cost(s.links.between(src, dst))
		m.behind, m.exact = received.last(step.Send)
	}
	if m.in > 0 {
		m.from = int32(s.symmetry.number(step.RecvFrom))
		m.apart = m.out > 0 && overlap(step.Send, step.Recv)
		received.add(step.Recv, int32(len(s.moves)))
	}
	s.moves = append(s.moves, m)
}

// cost returns the index of l in s.costs, adding it if necessary.
func (s *script) cost(l Link) int32 {
	at, known := s.pairs[l]
	if !known {
		at = int32(len(s.costs))
		s.costs = append(s.costs, l)
		s.pairs[l] = at
	}
	return at
}

// receipts records which steps of one track have received which chunks so far. It is used to find the receive that
// a later send of the same data must wait for.
type receipts struct {
	// If spans are narrow, chunks holds the last receipt of each chunk. Its move indices are offset by one, so zero
	// means none.
	chunks []receipt
	width  int // chunks per buffer
	// Otherwise, list holds all receipts in order.
	list []receipt
}

type receipt struct {
	span Span
	move int32
}

// receipts returns an empty record of received spans for a track with the given steps. The record uses a table by
// chunk if that is cheaper than searching a list.
func (s *script) receipts(steps []Step) *receipts {
	wide := 0
	for i := range steps {
		if steps[i].RecvFrom != None {
			wide += steps[i].Recv.Hi - steps[i].Recv.Lo
		}
		if steps[i].SendTo != None {
			wide += steps[i].Send.Hi - steps[i].Send.Lo
		}
	}
	r := &receipts{}
	if n := len(steps); n > 64 && wide+2*s.chunks < n*n/4 {
		r.width = s.chunks
		r.chunks = make([]receipt, 2*s.chunks)
	}
	return r
}

func (r *receipts) add(span Span, move int32) {
	if r.chunks == nil {
		r.list = append(r.list, receipt{span, move})
		return
	}
	for c := span.Lo; c < span.Hi; c++ {
		r.chunks[span.Buf*r.width+c] = receipt{span, move + 1}
	}
}

// last returns the index of the most recent simulator step (see move) that received any chunk of span, or -1 if
// there is none. exact reports whether that step received exactly span.
func (r *receipts) last(span Span) (move int32, exact bool) {
	if r.chunks == nil {
		for i := len(r.list) - 1; i >= 0; i-- {
			if of := &r.list[i]; overlap(of.span, span) {
				return of.move, of.span == span
			}
		}
		return -1, false
	}
	found := receipt{}
	for c := span.Lo; c < span.Hi; c++ {
		if of := r.chunks[span.Buf*r.width+c]; of.move > found.move {
			found = of
		}
	}
	return found.move - 1, found.span == span
}

// cuts returns the byte offsets of the boundaries between a plan's chunks. The data is treated as 4-byte elements,
// which are divided evenly among the chunks. For an all-to-all, all chunks are rounded up to the same size, because
// the sender and the receiver use different chunk numbers for the same message.
func cuts(bytes int64, p Plan) []int64 {
	elements, n := (bytes+3)/4, int64(p.Chunks)
	for _, steps := range p.Tracks {
		for i := range steps {
			if steps[i].RecvFrom != None && steps[i].Recv.Buf != 0 {
				elements = (elements + n - 1) / n * n
			}
		}
	}
	bounds := make([]int64, n+1)
	for c := range bounds {
		bounds[c] = 4 * (elements/n*int64(c) + elements%n*int64(c)/n)
	}
	return bounds
}

package topology

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// An Event is the predicted execution of one step. It starts when the step begins to send or to process received
// data, and ends when both directions are complete. Steps of the same track can overlap if their messages are split
// into pieces. A step with empty spans takes no time.
type Event struct {
	Rank, Track, Step    int
	Start, End           time.Duration
	SendBytes, RecvBytes int64
}

// Timeline predicts when each step of the plans runs, and returns the events sorted by end time. The plans must
// pass [Verify].
func Timeline(w World, plans []Plan, bytes int64, l Links) []Event {
	t := newTimeline(w, plans, bytes, l)
	t.begins = make([][2]float64, len(t.moves))
	t.run(math.Inf(1))
	events := make([]Event, 0, len(t.moves))
	for n, track := range t.tracks {
		for i := track.lo; i < track.hi; i++ {
			m := &t.moves[i]
			start, end := min(t.begins[i][0], t.begins[i][1]), max(t.sent[i], t.done[i].tail)
			events = append(events, Event{
				Rank: int(track.rank), Track: n - int(t.first[track.rank]), Step: int(i - track.lo),
				Start: duration(start), End: duration(end), SendBytes: m.out, RecvBytes: m.in,
			})
		}
	}
	slices.SortFunc(events, func(a, b Event) int {
		return cmp.Or(cmp.Compare(a.End, b.End), cmp.Compare(a.Rank, b.Rank), cmp.Compare(a.Track, b.Track), cmp.Compare(a.Step, b.Step))
	})
	return events
}

// timeline is a discrete-event simulation of one collective operation's plans (see script). It models how package
// collective runs a plan: each track sends in order and receives in order, and forwards data only after receiving
// it. A message leaves as soon as its sender is ready, whether or not the receiver is. A host's shared resources
// serve messages one at a time, in the order sent, at full rate.
//
// A message is a single event, however many pieces (frames) it is split into. It is described by the arrival times
// of its first piece (the head) and its last piece (the tail). Forwarding can start when the head arrives, and ends
// no earlier than one piece's time after the tail arrives (Kermani and Kleinrock, Virtual cut-through, Computer
// Networks 3, 1979).
type timeline struct {
	*script
	progress []trackProgress
	queue    eventQueue
	runnable []int32 // tracks that may be able to advance

	sent   []float64    // per move, when its send finished
	done   []interval   // per move, when its received data was reduced or stored
	begins [][2]float64 // per move, when its send and its receive started; nil unless requested

	cores                  [][]float64 // per host, when each core becomes free
	bus, out, in, up, down []float64   // when each host's memory bus and NIC, and each rack's uplink, become free
	last                   float64
}

// An interval holds the simulated times of a message's first frame (head) and last frame (tail).
type interval struct{ head, tail float64 }

// trackProgress records how far the simulation has advanced through the sends and receives of one track, a sequence
// of steps of one rank.
type trackProgress struct {
	sends, recvs         int32 // number of sends and receives simulated so far
	sending, receiving   state // state of the next send and the next receive
	sendsFree, recvsFree float64
	taking               interval  // the incoming message that is in the event queue
	inbox                []arrival // inbox[read:] has not been received yet
	read                 int
}

// state records what a simulated send or receive is waiting for, so that the simulator does not recheck it before
// that wait can have ended.
type state uint8

const (
	ready   state = iota // needs to be checked
	queued               // is in the event queue
	blocked              // waits for the track's other direction, or for a message
	held                 // waits for a step of another track
)

type arrival struct {
	from int32
	interval
}

func newTimeline(w World, plans []Plan, bytes int64, l Links) *timeline {
	s := newScript(w, &l, bytes, plans[0], symmetry{})
	s.keep = true
	for _, p := range plans {
		s.add(p)
	}
	return start(s)
}

// start returns a discrete-event simulation of script s that is ready to run.
func start(s *script) *timeline {
	s.end()
	hosts, racks := 0, 0
	for rank := range s.host {
		hosts, racks = max(hosts, int(s.host[rank])+1), max(racks, int(s.rack[rank])+1)
	}
	free := make([]float64, 3*hosts+2*racks)
	t := &timeline{
		script: s, progress: make([]trackProgress, len(s.tracks)), sent: make([]float64, len(s.moves)), done: make([]interval, len(s.moves)),
		bus: free[:hosts], out: free[hosts : 2*hosts], in: free[2*hosts : 3*hosts], up: free[3*hosts : 3*hosts+racks], down: free[3*hosts+racks:],
	}
	if n := s.links.Cores; n > 0 {
		all := make([]float64, n*hosts)
		for h := range hosts {
			t.cores = append(t.cores, all[h*n:(h+1)*n])
		}
	}
	return t
}

// run runs the simulation and returns the time in nanoseconds at which the last step ends, or infinity if that
// exceeds limit.
func (t *timeline) run(limit float64) float64 {
	for n := range t.tracks {
		t.settle(int32(n))
	}
	for {
		for len(t.runnable) > 0 {
			n := t.runnable[len(t.runnable)-1]
			t.runnable = t.runnable[:len(t.runnable)-1]
			t.settle(n)
		}
		if t.last > limit {
			return math.Inf(1)
		}
		if len(t.queue) == 0 {
			return t.last
		}
		m := t.queue.next()
		n := m.actor / 2
		if m.actor%2 == 0 {
			t.send(n, m.at)
		} else {
			t.take(n, m.at)
		}
	}
}

// settle advances the simulation of track n as far as it can for now. It schedules the track's next sends and
// receives for as long as their start times are known.
func (t *timeline) settle(n int32) {
	for t.maySend(n) || t.mayReceive(n) {
	}
}

// wake marks track n for rechecking after a send or a receive, along with the rank's tracks that may depend on it.
func (t *timeline) wake(n int32) {
	t.runnable = append(t.runnable, n)
	rank := t.tracks[n].rank
	for other := t.first[rank]; other < t.first[rank+1]; other++ {
		if c := &t.progress[other]; c.sending == held || c.receiving == held {
			c.sending, c.receiving = c.sending.free(held), c.receiving.free(held)
			t.runnable = append(t.runnable, other)
		}
	}
}

// free returns the new state of a simulated send or receive when the wait that the argument names has ended: ready
// if s equals waited, and otherwise s unchanged.
func (s state) free(waited state) state {
	if s == waited {
		return ready
	}
	return s
}

// maySend schedules the track's next send if its start time is known. An empty send completes immediately. It
// reports whether a send was completed.
func (t *timeline) maySend(n int32) bool {
	c, track := &t.progress[n], &t.tracks[n]
	k := track.lo + c.sends
	if c.sending != ready || k == track.hi {
		return false
	}
	m := &t.moves[k]
	at, known := t.after(track.rank, m, c.sendsFree)
	if !known {
		c.sending = held
		return false
	}
	if track.inline && c.sends > 0 {
		if c.recvs < c.sends {
			c.sending = blocked
			return false
		}
		at = max(at, t.done[k-1].tail)
	}
	if m.out == 0 {
		t.recordStart(k, 0, at)
		t.sent[k], c.sendsFree = at, at
		c.sends++
		c.receiving = c.receiving.free(blocked)
		t.wake(n)
		return true
	}
	if m.behind >= 0 {
		switch {
		case track.lo+c.recvs <= m.behind:
			c.sending = blocked
			return false
		case m.exact:
			at = max(at, t.done[m.behind].head)
		default:
			at = max(at, t.done[m.behind].tail)
		}
	}
	c.sending = queued
	t.queue.add(moment{at, 2 * n})
	return false
}

// mayReceive is like maySend for the track's next receive.
func (t *timeline) mayReceive(n int32) bool {
	c, track := &t.progress[n], &t.tracks[n]
	k := track.lo + c.recvs
	if c.receiving != ready || k == track.hi {
		return false
	}
	m := &t.moves[k]
	at, known := t.after(track.rank, m, c.recvsFree)
	if !known {
		c.receiving = held
		return false
	}
	if track.inline {
		if c.sends <= c.recvs {
			c.receiving = blocked
			return false
		}
		at = max(at, t.sent[k])
	}
	if m.in == 0 {
		t.recordStart(k, 1, at)
		t.done[k], c.recvsFree = interval{at, at}, at
		c.recvs++
		c.sending = c.sending.free(blocked)
		t.wake(n)
		return true
	}
	for i := c.read; i < len(c.inbox); i++ {
		if c.inbox[i].from != m.from {
			continue
		}
		c.taking = c.inbox[i].interval
		copy(c.inbox[c.read+1:i+1], c.inbox[c.read:i]) // usually short, because most messages arrive in order
		c.read++
		if c.read == len(c.inbox) {
			c.inbox, c.read = c.inbox[:0], 0
		}
		at = max(at, c.taking.head)
		if t.cores == nil {
			t.take(n, at)
			return true
		}
		c.receiving = queued
		t.queue.add(moment{at, 2*n + 1})
		return false
	}
	c.receiving = blocked
	return false
}

// after returns the earliest time, no sooner than now, at which step m can start given its dependencies on the
// rank's other tracks. known is false if those steps have not been simulated yet.
func (t *timeline) after(rank int32, m *move, now float64) (at float64, known bool) {
	for _, ref := range t.refs[m.refs : m.refs+int32(m.after)] {
		if ref.Step < 0 {
			continue
		}
		n := t.first[rank] + int32(ref.Track)
		if c := &t.progress[n]; int(c.sends) <= ref.Step || int(c.recvs) <= ref.Step {
			return 0, false
		}
		k := t.tracks[n].lo + int32(ref.Step)
		now = max(now, t.sent[k], t.done[k].tail)
	}
	return now, true
}

// recordStart records the simulated start time of the send (half is 0) or the receive (half is 1) of step
// t.moves[k]. It does nothing unless start times are being collected.
func (t *timeline) recordStart(k int32, half int, began float64) {
	if t.begins != nil {
		t.begins[k][half] = began
	}
}

// work reserves the host's first free core for the duration takes, in nanoseconds, starting no earlier than now. It
// returns the start time.
func (t *timeline) work(host int32, now, takes float64) float64 {
	if t.cores == nil {
		return now
	}
	cores := t.cores[host]
	first := 0
	for i := range cores {
		if cores[i] < cores[first] {
			first = i
		}
	}
	began := max(now, cores[first])
	cores[first] = began + takes
	return began
}

package collective

import (
	"sync"

	"github.com/gorun-ml/gorun/collective/transport"
)

// pumps adapts connections that have only blocking calls to transport.Flow. These are in-process connections,
// connections wrapped by the application, and connections on systems other than Linux. If only one call is pending,
// the waiting goroutine makes the call itself. Otherwise each direction of each connection makes its calls on its
// own goroutine.
type pumps struct {
	pumps   map[transport.Conn]*pump
	moved   chan struct{}  // capacity 1; signals that a call has returned
	calls   sync.WaitGroup // calls running on worker goroutines
	workers sync.WaitGroup
}

type pump struct {
	transport.Conn
	out, in half
}

// half is the sending or the receiving side of a pump, which adapts a blocking connection to transport.Flow.
type half struct {
	call   func(frame) error
	frame  frame // frame to transfer
	state  state
	ended  chan error // result of the call; capacity 1
	frames chan frame // input of the worker goroutine; nil until it is started
}

type frame struct {
	tag   transport.Tag
	bytes []byte
	fold  transport.Fold
}

type state uint8

const (
	idle   state = iota
	wanted       // a frame is waiting for a call
	called       // the call has been made
)

// flow returns the adapter (pump) that implements transport.Flow for the blocking connection c, creating it on
// first use.
func (s *pumps) flow(c transport.Conn) transport.Flow {
	if s.pumps == nil {
		s.pumps, s.moved = map[transport.Conn]*pump{}, make(chan struct{}, 1)
	}
	p := s.pumps[c]
	if p == nil {
		p = &pump{
			Conn: c,
			out:  half{ended: make(chan error, 1), call: func(f frame) error { return c.Send(f.tag, f.bytes) }},
			in:   half{ended: make(chan error, 1), call: func(f frame) error { return c.Recv(f.tag, f.bytes, f.fold) }},
		}
		s.pumps[c] = p
	}
	return p
}

// Push schedules a frame to be sent and reports whether the send is complete.
func (p *pump) Push(tag transport.Tag, b []byte) (moved int, done bool, err error) {
	return p.out.move(frame{tag: tag, bytes: b})
}

// Pull schedules a frame to be received and reports whether the receive is complete.
func (p *pump) Pull(tag transport.Tag, b []byte, fold transport.Fold) (moved int, done bool, err error) {
	return p.in.move(frame{tag, b, fold})
}

func (h *half) move(f frame) (moved int, done bool, err error) {
	if h.state == idle {
		h.frame, h.state = f, wanted
	}
	select {
	case err := <-h.ended:
		h.frame, h.state = frame{}, idle
		return len(f.bytes), err == nil, err
	default:
		return 0, false, nil
	}
}

// Wait starts the blocking Send and Recv calls that Push and Pull have scheduled on the flows in w, and blocks
// until one call returns.
func (s *pumps) Wait(w *transport.Waiting) error {
	alone := len(w.Out)+len(w.In) == 1
	for _, f := range w.Out {
		if s.begin(&f.(*pump).out, alone) {
			return nil
		}
	}
	for _, f := range w.In {
		if s.begin(&f.(*pump).in, alone) {
			return nil
		}
	}
	<-s.moved
	return nil
}

// begin starts the blocking Send or Recv that is scheduled on h, if any. If the flag here is set, the call runs on
// the caller's goroutine. Otherwise it runs on h's worker goroutine. The result reports whether the call has
// already returned.
func (s *pumps) begin(h *half, here bool) (ended bool) {
	if h.state != wanted {
		return false
	}
	h.state = called
	if here {
		h.ended <- h.call(h.frame)
		return true
	}
	if h.frames == nil {
		h.frames = make(chan frame, 1)
		s.workers.Go(func() { s.work(h) })
	}
	s.calls.Add(1)
	h.frames <- h.frame
	return false
}

func (s *pumps) work(h *half) {
	for f := range h.frames {
		h.ended <- h.call(f)
		s.calls.Done()
		select {
		case s.moved <- struct{}{}:
		default: // a signal is pending, and the waiter checks all calls
		}
	}
}

// settle waits for the blocking Send and Recv calls left over from a failed operation. They return promptly because
// the mesh is closed.
func (s *pumps) settle() { s.calls.Wait() }

// close stops the worker goroutines. No call may be in progress.
func (s *pumps) close() {
	for _, p := range s.pumps {
		for _, h := range []*half{&p.out, &p.in} {
			if h.frames != nil {
				close(h.frames)
			}
		}
	}
	s.workers.Wait()
	s.pumps = nil
}

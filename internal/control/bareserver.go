package control

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/net/gate"
	"github.com/gorun-ml/gorun/internal/net/retry"
	"github.com/gorun-ml/gorun/internal/rendezvous"
)

const (
	helloWithin        = 2 * time.Second
	lingerFor          = 5 * time.Second // how long rank 0 waits for the other ranks to see that the job is over
	maxBareWatch       = 16              // maximum pending watches per connection
	maxUnauthenticated = 64              // maximum connections that have not sent a hello yet
	helloBytes         = 4 << 10         // maximum bytes that a connection may send before its hello is accepted
)

// bareServer is the control plane server that rank 0 runs when there is no launcher. A lost rank cannot be
// replaced, so the membership never changes. For each phase of the job (one call of worker.Run), the server
// publishes two generations: one that starts training, and one that marks the phase as done.
type bareServer struct {
	size     int
	job      string // the platform's name for the job; "" without a platform
	welcome  welcome
	store    *rendezvous.Memory
	listener net.Listener
	gate     gate.Gate

	life   context.Context // canceled, with the cause, when the job cannot continue
	end    context.CancelCauseFunc
	joined sync.WaitGroup
	left   chan struct{} // signaled when a rank disconnects or sees the final generation

	mu       sync.Mutex
	conns    map[*bareConn]bool
	ranks    map[int]*bareConn // ranks that have sent a hello
	seen     []rendezvous.Sighting
	finished map[int]bool
	done     bool // the final generation is committed
	closed   bool
}

// A bareConn is the server's connection to one rank. Its rank is -1 until the hello is accepted.
type bareConn struct {
	*lineConn
	limited    *limitedConn
	rank       int
	self       string // hello.Self
	registered bool
	sawDone    bool
	continues  bool // the rank has registered for another phase
	watches    chan struct{}
}

// A limitedConn limits how many bytes a peer may send before its hello is accepted. It needs no lock, because the
// goroutine that reads is also the one that lifts the limit.
type limitedConn struct {
	net.Conn
	left int // remaining bytes; negative for no limit
}

func (f *limitedConn) Read(p []byte) (int, error) {
	if f.left < 0 {
		return f.Conn.Read(p)
	}
	if f.left == 0 {
		return 0, fmt.Errorf("no hello in %d bytes", helloBytes)
	}
	n, err := f.Conn.Read(p[:min(len(p), f.left)])
	f.left -= n
	return n, err
}

// serveBare starts rank 0's control plane server for a job of size ranks without a launcher. It listens only on
// addr, or on all interfaces if addr is "".
func serveBare(ctx context.Context, size int, addr string, port int) (*bareServer, error) {
	at := net.JoinHostPort(addr, strconv.Itoa(port))
	l, err := (&net.ListenConfig{KeepAliveConfig: keepAlive}).Listen(ctx, "tcp", at)
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return nil, fmt.Errorf("control: MASTER_PORT=%d on %s is in use by another program: choose a free port", port, cmp.Or(addr, "this host"))
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return nil, fmt.Errorf("control: rank 0 can't listen on MASTER_ADDR=%s, which is not an address of this host: "+
			"start rank 0 on the host that MASTER_ADDR names", addr)
	case err != nil:
		return nil, fmt.Errorf("control: rank 0 listening on %s: %w", at, err)
	}
	return serveBareOn(l, size, ""), nil
}

// serveBareOn starts rank 0's control plane server on listener l, and takes ownership of l. job is the platform's
// name for the job.
func serveBareOn(l net.Listener, size int, job string) *bareServer {
	s := &bareServer{
		size: size, job: job, store: rendezvous.NewMemory(), listener: l,
		gate: gate.Gate{Strangers: maxUnauthenticated, Members: 2 * size}, // a rank may reconnect before its old connection is seen to close
		left: make(chan struct{}, 1), conns: make(map[*bareConn]bool),
		ranks: make(map[int]*bareConn), finished: make(map[int]bool),
	}
	_, _ = rand.Read(s.welcome.Secret[:]) // never fails
	var id [4]byte
	_, _ = rand.Read(id[:])
	s.welcome.Job = hex.EncodeToString(id[:])
	s.life, s.end = context.WithCancelCause(context.Background())
	s.joined.Go(s.accept)
	return s
}

// keepAlive gives up a silent peer after DefaultHostTimeout.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second, Count: int(DefaultHostTimeout / time.Second)}

func (s *bareServer) accept() {
	for try := 0; ; try++ {
		c, err := s.listener.Accept()
		if err != nil {
			s.mu.Lock()
			closed := s.closed
			s.mu.Unlock()
			if closed {
				return
			}
			// Most likely out of file descriptors. Retry, because some may be released.
			_ = retry.Sleep(s.life, backoff(try))
			continue
		}
		try = 0
		limited := &limitedConn{Conn: c, left: helloBytes}
		conn := &bareConn{lineConn: newLineConn(limited), limited: limited, rank: -1, watches: make(chan struct{}, maxBareWatch)}
		s.mu.Lock()
		closed := s.closed
		if !closed {
			s.gate.Enter(limited)
			s.conns[conn] = true
			s.joined.Go(func() { s.serve(conn) })
		}
		s.mu.Unlock()
		if closed {
			_ = c.Close()
		}
	}
}

// serve handles one connection's requests until the connection ends.
func (s *bareServer) serve(c *bareConn) {
	ctx, cancel := context.WithCancel(s.life)
	var watches sync.WaitGroup
	defer func() {
		cancel()
		watches.Wait()
		_ = c.Close()
		if c.rank < 0 {
			s.gate.Prove(c.limited, false)
		} else {
			s.gate.Leave()
		}
		s.disconnected(c)
	}()
	_ = c.SetReadDeadline(time.Now().Add(helloWithin))
	for {
		line, err := c.read()
		if err != nil {
			return
		}
		q, err := decode[bareRequest](line)
		switch {
		case err != nil:
			_ = c.write(bareReply{reply: reply{Code: codeBad, Error: err.Error()}})
			return // the rest of the stream cannot be trusted either
		case c.rank < 0:
			a := s.hello(c, q)
			if c.write(a) != nil || a.Code != "" {
				return
			}
		case q.Op == opWatch:
			select {
			case c.watches <- struct{}{}:
				watches.Go(func() {
					s.watch(ctx, c, q)
					<-c.watches
				})
			default:
				_ = c.write(bareReply{ID: q.ID, reply: reply{Code: codeBusy, Error: "too many watches"}})
			}
		default:
			_ = c.write(bareReply{ID: q.ID, reply: replyError(s.handle(c, q))})
		}
	}
}

// hello validates a rank's first request and admits or rejects the rank.
func (s *bareServer) hello(c *bareConn, q bareRequest) bareReply {
	refuse := func(kind code, format string, args ...any) bareReply {
		return bareReply{ID: q.ID, reply: reply{Code: kind, Error: fmt.Sprintf(format, args...)}}
	}
	h, err := decode[hello](q.Body)
	s.mu.Lock()
	defer s.mu.Unlock()
	switch other := s.ranks[h.Rank]; {
	case err != nil || q.Op != opHello:
		return refuse(codeBad, "the first request must be a hello")
	case h.Job != s.job:
		return refuse(codeBad, "rank %d belongs to job %q, and rank 0 to job %q: give each job its own name or port", h.Rank, h.Job, s.job)
	case h.Size != s.size:
		return refuse(codeBad, "rank %d has WORLD_SIZE=%d, rank 0 has %d: use the same value on all ranks", h.Rank, h.Size, s.size)
	case h.Rank < 0 || h.Rank >= s.size:
		return refuse(codeBad, "RANK=%d is outside the range 0 to %d", h.Rank, s.size-1)
	case s.done || s.life.Err() != nil:
		return refuse(codeBusy, "a previous job on this port is still shutting down")
	case other != nil && (other.registered || other.self != h.Self): // otherwise the same process is retrying after a late welcome
		return refuse(codeBad, "RANK=%d has already joined from %s: give each process a unique rank", h.Rank, other.RemoteAddr())
	}
	if !s.gate.Prove(c.limited, true) {
		return refuse(codeBusy, "too many connections")
	}
	c.limited.left = -1
	_ = c.SetReadDeadline(time.Time{}) // under mu, because close also sets the deadline
	s.ranks[h.Rank], c.rank, c.self = c, h.Rank, h.Self
	w := s.welcome
	return bareReply{ID: q.ID, Welcome: &w}
}

// disagreementError marks a job failure that no single rank is to blame for.
type disagreementError struct{ error }

func (s *bareServer) watch(ctx context.Context, c *bareConn, q bareRequest) {
	a := bareReply{ID: q.ID}
	w, err := decode[watchRequest](q.Body)
	if err != nil {
		a.reply = replyError(err)
	} else if g, err := s.store.Watch(ctx, w.After); err != nil {
		a.reply = reply{Code: codeOver, Error: err.Error()}
		if errors.As(err, new(disagreementError)) {
			a.Code = codeDisagree
		}
	} else {
		a.Generation = &g
	}
	if c.write(a) == nil && a.Generation != nil && a.Generation.Done {
		s.mu.Lock()
		c.sawDone = true
		s.mu.Unlock()
		s.notice()
	}
}

// handle executes a rank's request.
func (s *bareServer) handle(c *bareConn, q bareRequest) error {
	switch q.Op {
	case opRegister:
		m, err := decode[rendezvous.Member](q.Body)
		if err != nil {
			return err
		}
		return s.register(c, m)
	case opFinish:
		if _, err := decode[Finish](q.Body); err != nil {
			return err
		}
		return s.finish(c.rank)
	case opFail:
		f, err := decode[Failure](q.Body)
		if err != nil {
			return err
		}
		end := fmt.Errorf("rank %d failed: %s", c.rank, cut(f.Detail))
		if f.Kind == KindMismatch {
			end = disagreementError{end}
		}
		s.end(end)
		return nil
	case opSaved, opSay:
		return nil // there is no launcher to notify
	default:
		return fmt.Errorf("unknown request %q: the ranks run different versions", q.Op)
	}
}

// register marks a rank as ready. The generation starts when the last rank registers.
func (s *bareServer) register(c *bareConn, m rendezvous.Member) error {
	if err := checkMember(m); err != nil {
		return err
	}
	if m.Slot != c.rank {
		return fmt.Errorf("rank %d registers for slot %d", c.rank, m.Slot)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.registered && s.done && m.After == s.store.Current().ID {
		c.continues = true
		return s.nextPhase()
	}
	if c.registered {
		return nil // a retry; the first response may have been lost
	}
	c.registered = true
	now := time.Now()
	s.seen = append(s.seen, rendezvous.Sighting{Member: m, By: "rank 0", State: rendezvous.Registered, Since: now})
	next, _, ok := rendezvous.Next(s.store.Current(), s.seen, now, rendezvous.Policy{Min: s.size, Max: s.size})
	if !ok {
		return nil
	}
	return s.store.Commit(s.life, next.ID-1, next)
}

// nextPhase starts the job's next phase, by publishing a new generation, once all ranks have called worker.Run
// again. It fails the job if some rank has exited instead. The caller must hold mu.
func (s *bareServer) nextPhase() error {
	waiting := 0
	for _, c := range s.ranks {
		if c.continues {
			waiting++
		}
	}
	g := s.store.Current()
	if waiting > 0 && len(s.ranks) < s.size {
		s.end(errors.New("a rank has exited while others call worker.Run again: all ranks must make the same calls"))
	}
	if waiting < s.size {
		return nil
	}
	for _, c := range s.ranks {
		c.continues, c.sawDone = false, false
	}
	s.done = false
	clear(s.finished)
	for i := range g.Members {
		g.Members[i].After = g.ID
	}
	return s.store.Commit(s.life, g.ID, rendezvous.Generation{ID: g.ID + 1, Members: g.Members, Why: "the next phase begins"})
}

// finish records that a rank has finished. The job is done when the last rank finishes.
func (s *bareServer) finish(rank int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	g := s.store.Current()
	if g.ID == 0 {
		return fmt.Errorf("rank %d finished before the job started", rank)
	}
	s.finished[rank] = true
	if s.done || len(s.finished) < s.size {
		return nil
	}
	s.done = true
	return s.store.Commit(s.life, g.ID, rendezvous.Generation{ID: g.ID + 1, Members: g.Members, Why: "every rank has finished", Done: true})
}

// disconnected records that a connection has ended. If it belongs to a registered rank and the job is not done, the
// job fails.
func (s *bareServer) disconnected(c *bareConn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c)
	if s.ranks[c.rank] == c {
		delete(s.ranks, c.rank)
	}
	if c.registered && !s.done {
		s.end(fmt.Errorf("rank %d was lost and cannot be replaced: without the gorun launcher, a lost rank ends the job", c.rank))
	}
	_ = s.nextPhase() // commits nothing while a rank is missing
	s.notice()
}

func (s *bareServer) notice() {
	select {
	case s.left <- struct{}{}:
	default:
	}
}

// ranksPending reports whether any rank has yet to learn that the job is done.
func (s *bareServer) ranksPending() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.ranks {
		if s.done && c.rank != 0 && !c.sawDone {
			return true
		}
	}
	return false
}

// close shuts down the server, after waiting up to five seconds for all ranks to learn that the job is done.
func (s *bareServer) close() {
	limit := time.NewTimer(lingerFor)
	defer limit.Stop()
	for s.ranksPending() {
		select {
		case <-s.left:
			continue
		case <-limit.C:
		}
		break
	}
	s.end(errors.New("rank 0 has left the job")) // completes the pending watches
	s.mu.Lock()
	s.closed = true
	_ = s.listener.Close()
	for c := range s.conns {
		// Stop reading immediately, but let responses in progress be written.
		_ = c.SetReadDeadline(time.Now())
	}
	s.mu.Unlock()
	s.joined.Wait()
}

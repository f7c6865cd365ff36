package control

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/net/address"
	"github.com/gorun-ml/gorun/internal/net/retry"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/internal/sys/awake"
)

// Bare is a rank's control plane client for jobs that have no launcher. Ranks find each other through RANK,
// WORLD_SIZE, MASTER_ADDR and MASTER_PORT, and rank 0 runs the server. Its methods mirror those of Client.
type Bare struct {
	conn     *lineConn
	server   *bareServer // nil except on rank 0
	welcome  welcome
	commands chan Command // never receives a command
	closing  sync.Once

	life   context.Context // canceled, with the cause, when the connection ends
	end    context.CancelCauseFunc
	joined sync.WaitGroup

	mu   sync.Mutex
	last uint64 // ID of the last request
	open map[uint64]chan bareReply
}

// errRefused marks a rejection that retrying cannot fix.
var errRefused = errors.New("control: rejected by rank 0")

// DialBare joins a job of size ranks whose rank 0 is at masterAddr. On rank 0 it also starts the server at that
// address. Ranks may start in any order, because DialBare retries until ctx is done.
func DialBare(ctx context.Context, rank, size int, masterAddr string, masterPort int) (*Bare, error) {
	switch {
	case size < 1:
		return nil, fmt.Errorf("control: WORLD_SIZE=%d: must be at least 1", size)
	case rank < 0 || rank >= size:
		return nil, fmt.Errorf("control: RANK=%d is outside the range 0 to %d (WORLD_SIZE=%d)", rank, size-1, size)
	case masterAddr == "":
		return nil, errors.New("control: MASTER_ADDR is empty: set it to an address of rank 0's host")
	case masterPort < 1 || masterPort > 65535:
		return nil, fmt.Errorf("control: MASTER_PORT=%d: want a port from 1 to 65535, the same on all ranks", masterPort)
	}
	listen := masterAddr
	if seen := address.Seen(ctx, masterAddr, net.DefaultResolver.LookupNetIP, address.Outward); seen != masterAddr {
		masterAddr, listen = seen, "" // on other hosts, the name may resolve to any address of this host
	}
	var server *bareServer
	if rank == 0 {
		var err error
		if server, err = serveBare(ctx, size, listen, masterPort); err != nil {
			return nil, err
		}
	}
	at := net.JoinHostPort(masterAddr, strconv.Itoa(masterPort))
	b, err := joinBare(ctx, server, hello{Rank: rank, Size: size}, func(ctx context.Context) (net.Conn, error) { return dialOnce(ctx, at) })
	if err != nil && !errors.Is(err, errRefused) {
		return nil, fmt.Errorf("control: rank %d can't reach rank 0 at %s: %w (%w): check that rank 0 is running and MASTER_ADDR is correct",
			rank, at, err, context.Cause(ctx))
	}
	return b, err
}

// joinBare retries until rank 0 admits or rejects this rank, or ctx is done. It takes ownership of server, which is
// nil except on rank 0.
func joinBare(ctx context.Context, server *bareServer, h hello, connect func(context.Context) (net.Conn, error)) (*Bare, error) {
	b := &Bare{server: server, commands: make(chan Command), open: make(map[uint64]chan bareReply)}
	b.life, b.end = context.WithCancelCause(context.Background())
	h.Self = rand.Text()
	for try := 1; ; try++ {
		raw, err := connect(ctx)
		if err == nil {
			err = b.enter(ctx, raw, h)
		}
		if err == nil {
			b.joined.Go(b.read)
			return b, nil
		}
		if !errors.Is(err, errRefused) && retry.Sleep(ctx, backoff(try)) == nil {
			continue
		}
		if b.server != nil {
			b.server.close()
		}
		return nil, err
	}
}

// dialOnce makes one attempt to connect.
func dialOnce(ctx context.Context, at string) (net.Conn, error) {
	d := net.Dialer{Timeout: helloWithin, KeepAliveConfig: keepAlive}
	return address.Dial(ctx, d, at)
}

// enter performs the hello exchange on raw, and closes raw if that fails.
func (b *Bare) enter(ctx context.Context, raw net.Conn, h hello) error {
	ctx, cancel := context.WithTimeout(ctx, helloWithin)
	defer cancel()
	c := newLineConn(raw)
	stop := context.AfterFunc(ctx, func() { _ = raw.Close() })
	w, err := greet(c, h)
	if !stop() && err == nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		_ = raw.Close()
		return err
	}
	b.conn, b.welcome = c, w
	return nil
}

func greet(c *lineConn, h hello) (welcome, error) {
	body, err := encode(h)
	if err != nil {
		return welcome{}, err
	}
	if err := c.write(bareRequest{Op: opHello, Body: body}); err != nil {
		return welcome{}, err
	}
	line, err := c.read()
	if err != nil {
		return welcome{}, err
	}
	a, err := decode[bareReply](line)
	switch {
	case err != nil:
		return welcome{}, fmt.Errorf("the server at that address is not gorun: %w", err)
	case a.Code == codeBusy:
		return welcome{}, errors.New(a.Error)
	case a.Code != "":
		return welcome{}, fmt.Errorf("%w: %s", errRefused, a.Error)
	case a.Welcome == nil:
		return welcome{}, errors.New("the server at that address is not gorun: it sent no welcome")
	}
	return *a.Welcome, nil
}

// read dispatches responses to the waiting callers until the connection ends.
func (b *Bare) read() {
	for {
		line, err := b.conn.read()
		var a bareReply
		if err == nil {
			a, err = decode[bareReply](line)
		}
		if err != nil {
			b.end(fmt.Errorf("%w: rank 0 at %s is gone (%w)", ErrLost, b.conn.RemoteAddr(), err))
			return
		}
		b.mu.Lock()
		waiting := b.open[a.ID]
		delete(b.open, a.ID)
		b.mu.Unlock()
		if waiting != nil {
			waiting <- a // buffered, so this never blocks
		}
	}
}

// ask sends a request and waits for the response.
func (b *Bare) ask(ctx context.Context, op string, v any) (reply, error) {
	body, err := encode(v)
	if err != nil {
		return reply{}, err
	}
	answer := make(chan bareReply, 1)
	b.mu.Lock()
	b.last++
	id := b.last
	b.open[id] = answer
	b.mu.Unlock()
	defer func() {
		b.mu.Lock()
		delete(b.open, id)
		b.mu.Unlock()
	}()
	if err := b.conn.write(bareRequest{ID: id, Op: op, Body: body}); err != nil && b.life.Err() == nil {
		return reply{}, fmt.Errorf("%w: rank 0 at %s: %w", ErrLost, b.conn.RemoteAddr(), err)
	}
	select {
	case a := <-answer:
		return a.reply, a.err()
	case <-ctx.Done():
		return reply{}, context.Cause(ctx)
	case <-b.life.Done():
		select {
		case a := <-answer: // the response arrived just before the connection ended
			return a.reply, a.err()
		default:
			return reply{}, context.Cause(b.life)
		}
	}
}

func (b *Bare) tell(ctx context.Context, op string, v any) error {
	ctx, cancel := awake.WithTimeoutCause(ctx, ConnectionTimeout(DefaultHostTimeout), errNoAck)
	defer cancel()
	if _, err := b.ask(ctx, op, v); err != nil {
		return fmt.Errorf("sending to rank 0 (%s): %w", op, err)
	}
	return nil
}

// Register tells rank 0 that process m is ready to train. m.Slot must equal its rank. Training starts once all
// ranks have registered.
func (b *Bare) Register(ctx context.Context, m rendezvous.Member) error {
	return b.tell(ctx, opRegister, m)
}

// Watch blocks until there is a generation newer than after, and returns the newest. It returns ErrLost if a rank
// is lost or rank 0 leaves.
func (b *Bare) Watch(ctx context.Context, after uint64) (rendezvous.Generation, error) {
	r, err := b.ask(ctx, opWatch, watchRequest{After: after})
	if err != nil {
		return rendezvous.Generation{}, fmt.Errorf("waiting for the generation after %d: %w", after, err)
	}
	if r.Generation == nil {
		return rendezvous.Generation{}, errors.New("control: rank 0 answered a watch without a generation")
	}
	return *r.Generation, nil
}

// Report discards a step report, because there is no launcher to collect it.
func (b *Bare) Report(Report) error { return nil }

// Fail reports why this rank is failing. The other ranks' Watch calls return that error.
func (b *Bare) Fail(ctx context.Context, f Failure) error {
	f.Detail = cut(f.Detail)
	return b.tell(ctx, opFail, f)
}

// Finish reports that this rank's training function returned without error.
func (b *Bare) Finish(ctx context.Context, f Finish) error { return b.tell(ctx, opFinish, f) }

// Stranded discards a report that this rank has lost its peer connections, because without a launcher the ranks
// cannot regroup and reconnect.
func (b *Bare) Stranded(context.Context, Stranded) error { return nil }

// Saved reports that a checkpoint is durable.
func (b *Bare) Saved(ctx context.Context, s Saved) error { return b.tell(ctx, opSaved, s) }

// Say discards a message for the user, because there is no launcher to print it.
func (b *Bare) Say(context.Context, string) error { return nil }

// Commands returns the channel of launcher commands, which never receives a value because there is no launcher.
func (b *Bare) Commands() <-chan Command { return b.commands }

// Secret returns the job's secret, which rank 0 generates.
func (b *Bare) Secret() [SecretBytes]byte { return b.welcome.Secret }

// Job returns the job's ID, which rank 0 generates.
func (b *Bare) Job() string { return b.welcome.Job }

// Bind returns the local address of the connection to rank 0. The other ranks are probably reachable from the same
// address.
func (b *Bare) Bind() string {
	host, _, err := net.SplitHostPort(b.conn.LocalAddr().String())
	if err != nil {
		panic("control: local address of a TCP connection: " + err.Error())
	}
	return host
}

// Close leaves the job. On rank 0 it keeps serving for up to five seconds, until the other ranks have learned that
// the job is over.
func (b *Bare) Close() error {
	b.closing.Do(func() {
		b.end(ErrClosed)
		_ = b.conn.SetDeadline(time.Now())
		_ = b.conn.Close()
		b.joined.Wait()
		if b.server != nil {
			b.server.close()
		}
	})
	return nil
}

package control

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nuid"

	"github.com/gorun-ml/gorun/internal/net/pinned"
	"github.com/gorun-ml/gorun/internal/net/retry"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/internal/sys/awake"
)

const (
	responseTimeout = 2 * time.Second        // a request is retried after this long without a response
	ackTimeout      = 15 * time.Second       // a message fails after this long without an acknowledgment
	goneAfter       = 10 * time.Second       // a broker is gone after this long without a connection; see silence.go
	pingAlone       = 2 * time.Second        // ping interval if the job has only one broker
	pingsMissed     = 2                      // consecutive missed pings before the connection is dropped
	closeWithin     = 2 * time.Second        // maximum duration of Close
	minBackoff      = 10 * time.Millisecond  // initial retry backoff, which doubles with each attempt
	maxBackoff      = 100 * time.Millisecond // maximum retry backoff
)

// A Client is a worker's connection to the control plane. It is safe for concurrent use.
type Client struct {
	nc     *nats.Conn
	env    Env
	prefix string
	from   string        // sender ID in this client's envelopes
	turn   chan struct{} // holds a token while no envelope is in flight
	seq    uint64        // sequence number of the last envelope; guarded by the token

	reports    *reporter
	commands   *commands
	joined     sync.WaitGroup
	closing    sync.Once
	link       link
	refresh    chan struct{} // signaled after a reconnect, to refetch the current command
	leader     leaderChange
	paused     atomic.Bool   // the launcher has announced that it is suspended
	extensions atomic.Uint64 // how often tolerateSilence has restarted the timeouts
	lease      lease
	known      knownGeneration
}

// Dial connects to the control plane that e specifies, and authenticates with the job's secret. Because the broker
// may be restarting, Dial retries until ctx is done, for at most ten seconds. If the broker is silent, it allows
// e.HostTimeout more.
func Dial(ctx context.Context, e Env, secret [SecretBytes]byte) (*Client, error) {
	return dial(ctx, e, secret, leaseFor)
}

func dial(ctx context.Context, e Env, secret [SecretBytes]byte, term time.Duration) (*Client, error) {
	p, err := prefix(e.Job)
	if err != nil {
		return nil, err
	}
	within := goneAfter + e.HostTimeout
	ctx, cancel := awake.WithTimeoutCause(ctx, within, fmt.Errorf("no answer for %v", within))
	defer cancel()
	c := &Client{
		env: e, prefix: p, from: nuid.Next(),
		turn:     make(chan struct{}, 1),
		commands: newCommands(),
		refresh:  make(chan struct{}, 1),
	}
	c.link.init()
	c.leader.next()
	c.turn <- struct{}{}
	if c.nc, err = c.connect(ctx, secret); err != nil {
		c.link.close()
		return nil, err
	}
	c.reports = newReporter(c.link.life, c.sendReports)
	c.joined.Go(c.reports.run)
	if err := c.listen(ctx); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	c.joined.Go(c.refreshOrder)
	if strings.Contains(e.Broker, ",") { // with one broker, the leader is in the broker's process, so no lease is needed
		c.lease.term, c.lease.renewed = term, time.Now()
		c.joined.Go(c.keepLease)
	}
	c.joined.Go(func() { c.tolerateSilence(probeBrokers) })
	return c, nil
}

// connect retries until it succeeds, ctx is done or the broker rejects the secret.
func (c *Client) connect(ctx context.Context, secret [SecretBytes]byte) (*nats.Conn, error) {
	options := []nats.Option{
		nats.Name(c.env.Member),
		Login(BrokerSeed(secret)),
		nats.Timeout(2 * time.Second), // allows for many concurrent TLS handshakes
		nats.SetCustomDialer(&net.Dialer{Timeout: dialTimeout(c.env.Broker)}),
		nats.DontRandomize(), // the nearest broker is listed first
		nats.PingInterval(pingEvery(c.env.Broker)),
		nats.MaxPingsOutstanding(pingsMissed),
		nats.MaxReconnects(-1), // link enforces a time limit instead
		nats.CustomReconnectDelay(c.beforeReconnect),
		nats.ReconnectBufSize(-1), // don't buffer: unsent messages are retried or dropped
		nats.NoCallbacksAfterClientClose(),
		nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}),
		nats.DisconnectErrHandler(func(nc *nats.Conn, _ error) { c.link.down(nc) }),
		nats.ReconnectHandler(func(*nats.Conn) {
			c.link.up()
			select {
			case c.refresh <- struct{}{}:
			default:
			}
		}),
		nats.ReconnectErrHandler(c.giveUpIfRefused),
		nats.ClosedHandler(func(*nats.Conn) { c.link.close() }),
	}
	for try, began := 1, time.Now(); ; try++ {
		nc, err := nats.Connect("nats://"+c.env.Broker, options...)
		switch {
		case err == nil:
			return nc, nil
		case errors.Is(err, nats.ErrAuthorization), errors.Is(err, pinned.ErrOther):
			return nil, fmt.Errorf("%w by the broker at %s of job %s: start the program with gorun, "+
				"without GORUN_ variables left over from another job", ErrAuth, c.env.Broker, c.env.Job)
		case retry.Sleep(ctx, backoff(try)) != nil, time.Since(began) > goneAfter && probeBrokers(ctx, c.env.Broker) == brokerExited:
			return nil, fmt.Errorf("control: broker at %s of job %s: %w (%w): is the launcher still running?",
				c.env.Broker, c.env.Job, err, cmp.Or[error](context.Cause(ctx), syscall.ECONNREFUSED))
		}
	}
}

// dialTimeout returns the TCP connect timeout for a broker. It is short if there are several brokers, so that a
// lost host does not delay new clients.
func dialTimeout(brokers string) time.Duration {
	if strings.Contains(brokers, ",") {
		return 300 * time.Millisecond
	}
	return 2 * time.Second
}

// pingEvery returns how often a client pings its broker. The interval is short if there are several brokers, so
// that clients fail over quickly.
func pingEvery(brokers string) time.Duration {
	if strings.Contains(brokers, ",") {
		return 250 * time.Millisecond
	}
	return pingAlone
}

// LeaseWithin is the longest time that a rank can keep training once it is cut off from the control plane. By then,
// the rank has noticed the loss and has exited. Cut off means that it cannot reach the launcher, or any coordinator
// replica that could lead the job. If the launcher is only silent, Env.HostTimeout passes first.
const LeaseWithin = (pingsMissed+1)*pingAlone + goneAfter

// listen subscribes to the launcher's commands, to leader changes and to requests to resend step reports. It then
// fetches the last command that the launcher issued before this client connected.
func (c *Client) listen(ctx context.Context) error {
	_, err := c.nc.Subscribe(c.prefix+subjectCommand, func(m *nats.Msg) {
		if o, err := decode[order](m.Data); err == nil {
			c.commands.received(o)
		}
	})
	if err != nil {
		return fmt.Errorf("control: listening for commands: %w", err)
	}
	if _, err := c.nc.Subscribe(c.prefix+subjectTurn, func(*nats.Msg) { c.leader.next() }); err != nil {
		return fmt.Errorf("control: listening for leader changes: %w", err)
	}
	for _, subject := range []string{subjectTurn, subjectAgain + c.from} {
		if _, err := c.nc.ChanSubscribe(c.prefix+subject, c.reports.again); err != nil {
			return fmt.Errorf("control: listening for requests to resend reports: %w", err)
		}
	}
	o, err := c.order(ctx)
	if err != nil {
		return err
	}
	c.commands.initial(o)
	return nil
}

func (c *Client) order(ctx context.Context) (order, error) {
	data, err := c.ask(ctx, subjectOrder, nil, responseTimeout)
	if err != nil {
		return order{}, fmt.Errorf("requesting the current command: %w", err)
	}
	o, err := decode[order](data)
	if err != nil {
		return order{}, fmt.Errorf("control: current command: %w", err)
	}
	return o, nil
}

// refreshOrder refetches the current command after each reconnect, because broadcasts sent during the outage are
// lost.
func (c *Client) refreshOrder() {
	for {
		select {
		case <-c.refresh:
			if o, err := c.order(c.link.life); err == nil {
				c.commands.received(o)
			}
		case <-c.link.life.Done():
			return
		}
	}
}

// Register tells the launcher that worker process m is ready to be assigned a rank. It returns once the launcher
// has acknowledged it.
func (c *Client) Register(ctx context.Context, m rendezvous.Member) error {
	if err := checkMember(m); err != nil {
		return fmt.Errorf("control: %w", err)
	}
	return c.tell(ctx, subjectRegister, m)
}

// Watch blocks until the job has a generation whose ID is greater than the given one, and returns the newest. It
// retries across reconnects until ctx is done or the launcher is gone (ErrLost).
func (c *Client) Watch(ctx context.Context, after uint64) (rendezvous.Generation, error) {
	for {
		g, err := c.generation(ctx, subjectWatch, after, pollFor+responseTimeout)
		if err != nil {
			return rendezvous.Generation{}, fmt.Errorf("waiting for the generation after %d: %w", after, err)
		}
		if g.ID > after {
			return g, nil
		}
	}
}

// Current returns the job's current generation, as confirmed by the leader of the coordinator replicas. Watch gives
// no such guarantee, because a replica that is partitioned from the leader may answer it.
func (c *Client) Current(ctx context.Context) (rendezvous.Generation, error) {
	g, err := c.generation(ctx, subjectCurrent, 0, responseTimeout)
	if err == nil && g.ID == 0 {
		err = errors.New("control: the launcher returned no generation")
	}
	if err != nil {
		return rendezvous.Generation{}, fmt.Errorf("requesting the job's generation: %w", err)
	}
	return g, nil
}

// Commit makes next the job's current generation, provided that the current one is still prev. Commit and Watch
// implement rendezvous.Store.
func (c *Client) Commit(ctx context.Context, prev uint64, next rendezvous.Generation) error {
	body, err := encode(commitRequest{Prev: prev, Next: next})
	if err != nil {
		return err
	}
	ctx, cancel := c.withAckTimeout(ctx)
	defer cancel()
	if _, err = c.request(ctx, subjectCommit, body, responseTimeout); err != nil {
		return fmt.Errorf("committing generation %d: %w", next.ID, err)
	}
	return nil
}

// Report queues a report of a completed step. It never blocks. If the control plane is slow or unreachable, reports
// are buffered, and are dropped only once thousands are waiting.
func (c *Client) Report(r Report) error {
	if c.link.life.Err() != nil {
		return c.link.err()
	}
	c.reports.add(r)
	return nil
}

// Fail reports why this rank is failing. It returns once the launcher has acknowledged it.
func (c *Client) Fail(ctx context.Context, f Failure) error {
	f.Detail = cut(f.Detail)
	return c.tell(ctx, subjectFail, f)
}

// Finish reports that this rank's training function returned without error.
func (c *Client) Finish(ctx context.Context, f Finish) error {
	f.Summary = cutAll(f.Summary)
	return c.tell(ctx, subjectFinish, f)
}

// Stranded reports that this rank is alive but has lost its connections to its peers.
func (c *Client) Stranded(ctx context.Context, s Stranded) error {
	s.Detail, s.Why = cut(s.Detail), cut(s.Why)
	return c.tell(ctx, subjectStranded, s)
}

// Saved tells the launcher that a checkpoint is durable, is in progress or has failed.
func (c *Client) Saved(ctx context.Context, s Saved) error {
	s.Error = cut(s.Error)
	return c.tell(ctx, subjectSaved, s)
}

// Say asks the launcher to print a line for the user.
func (c *Client) Say(ctx context.Context, line string) error {
	return c.tell(ctx, subjectSay, sayRequest{Member: c.env.Member, Line: cut(line)})
}

// PS returns the state of the job's ranks as JSON, as gorun ps shows it.
func (c *Client) PS(ctx context.Context) (json.RawMessage, error) {
	ctx, cancel := c.withAckTimeout(ctx)
	defer cancel()
	data, err := c.ask(ctx, subjectPS, nil, responseTimeout)
	if err != nil {
		return nil, fmt.Errorf("requesting the state of job %s: %w", c.env.Job, err)
	}
	return data, nil
}

// Commands returns the channel of commands that the launcher broadcasts to all ranks. The channel holds one
// command. Commands that have not been received yet are merged into it.
func (c *Client) Commands() <-chan Command { return c.commands.ch }

// Close flushes pending reports for up to two seconds, then disconnects.
func (c *Client) Close() (err error) {
	c.closing.Do(func() { err = c.close() })
	return err
}

func (c *Client) close() error {
	ctx, cancel := awake.WithTimeoutCause(context.Background(), closeWithin, context.DeadlineExceeded)
	defer cancel()
	var err error
	if c.nc.IsConnected() || strings.Contains(c.env.Broker, ",") && c.link.life.Err() == nil { // another broker may accept the reports
		if err = c.reports.drain(ctx); err == nil && c.nc.IsConnected() {
			flushing, over := context.WithTimeout(ctx, time.Hour) // FlushWithContext requires a deadline
			_ = c.nc.FlushWithContext(flushing)                   // all that matters has been acknowledged, so an outage does no harm now
			over()
		}
	}
	c.link.close()
	c.nc.Close()
	c.joined.Wait()
	if err != nil {
		return fmt.Errorf("control: closing: %w", err)
	}
	return nil
}

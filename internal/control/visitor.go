package control

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nuid"

	"github.com/gorun-ml/gorun/internal/net/pinned"
	"github.com/gorun-ml/gorun/internal/net/retry"
)

const (
	visitWithin = 2 * time.Second  // timeout for the launcher's first response
	visitAgain  = 10 * time.Second // timeout for later responses, or with several replicas; allows for a failover
	leaveWithin = time.Second
	// visitElsewhere is how long to wait for a response before trying another broker. A broker forwards a request
	// only one hop, so it cannot reach the leader if the link between their hosts is down. Another broker may still
	// reach it.
	visitElsewhere = 3 * time.Second
)

var (
	// ErrUnreachable means that none of the job's brokers accepted a connection.
	ErrUnreachable = errors.New("can't be reached")
	// ErrSilent means that the job's launcher does not respond.
	ErrSilent = errors.New("doesn't answer")
)

// A Visitor is a CLI command's connection to a running job. Its only session state is its name. All requests are
// idempotent, and are retried across reconnects until there is a response.
type Visitor struct {
	nc     *nats.Conn
	prefix string
	name   string
	link   link
	leader leaderChange
	met    bool // the launcher has responded, or there are several replicas that could
	known  bool // the name has been handed out for use as a follower
}

// Visit connects to a job through one of its NATS brokers, given as a comma-separated list of host:port. It
// authenticates with seed (see [BrokerSeed]). A Visitor is not safe for concurrent use.
func Visit(ctx context.Context, job, brokers, seed string) (*Visitor, error) {
	p, err := prefix(job)
	if err != nil {
		return nil, err
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	bound, several := visitWithin, strings.Contains(brokers, ",")
	if several {
		bound /= 2 // per broker
	}
	v := &Visitor{prefix: p, name: nuid.Next(), met: several}
	v.link.init()
	v.leader.next()
	v.nc, err = nats.Connect(brokers,
		nats.Name("command"), Login(seed),
		nats.Timeout(bound),
		nats.PingInterval(time.Second), nats.MaxPingsOutstanding(2),
		nats.MaxReconnects(-1), // link enforces a time limit instead
		nats.CustomReconnectDelay(backoff), nats.ReconnectBufSize(-1),
		nats.NoCallbacksAfterClientClose(),
		nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}),
		nats.DisconnectErrHandler(func(nc *nats.Conn, _ error) { v.link.down(nc) }),
		nats.ReconnectHandler(func(*nats.Conn) { v.link.up() }),
		nats.ClosedHandler(func(*nats.Conn) { v.link.close() }))
	var op *net.OpError
	switch {
	case errors.Is(err, nats.ErrAuthorization), errors.Is(err, pinned.ErrOther):
		err = fmt.Errorf("%w by the broker at %s", ErrAuth, brokers)
	case errors.Is(err, os.ErrDeadlineExceeded) && errors.As(err, &op) && op.Op == "read": // the connection was accepted
		err = fmt.Errorf("%w within %v (%w)", ErrSilent, visitWithin, err)
	case err != nil:
		err = fmt.Errorf("%w at %s: %w", ErrUnreachable, brokers, err)
	}
	if err == nil {
		if _, err = v.nc.Subscribe(p+subjectTurn, func(*nats.Msg) { v.leader.next() }); err != nil {
			v.nc.Close()
		}
	}
	if err != nil {
		v.link.close()
		return nil, err
	}
	return v, nil
}

// Name returns this client's ID. A client that keeps polling for output or events, such as gorun logs -f, puts the
// ID in the Follower field of each [LogRequest] or [EventsRequest]. Once Name has been called, Close tells the
// launcher that this client has left.
func (v *Visitor) Name() string {
	v.known = true
	return v.name
}

// PS returns the state of the ranks as JSON.
func (v *Visitor) PS(ctx context.Context) (json.RawMessage, error) {
	return v.ask(ctx, subjectPS, nil, 0)
}

// Begun returns the hosts that a detached job still needs before it can start. It returns none once the job has
// started.
func (v *Visitor) Begun(ctx context.Context) (missing []string, err error) {
	data, err := v.ask(ctx, subjectBegun, nil, 0)
	if err != nil {
		return nil, err
	}
	return decode[[]string](data)
}

// Keepers returns the coordinator replicas of a detached job.
func (v *Visitor) Keepers(ctx context.Context) (k Keepers, err error) {
	data, err := v.ask(ctx, subjectKeepers, nil, 0)
	if err != nil {
		return k, err
	}
	return decode[Keepers](data)
}

// Log returns lines of the job's output.
func (v *Visitor) Log(ctx context.Context, q LogRequest) (LogReply, error) {
	return visit[LogReply](ctx, v, subjectLog, q, q.Hold)
}

// Events returns entries of the job's event log.
func (v *Visitor) Events(ctx context.Context, q EventsRequest) (EventsReply, error) {
	return visit[EventsReply](ctx, v, subjectEvents, q, q.Hold)
}

// Stop asks the job to stop. It returns once the launcher has acknowledged the request.
func (v *Visitor) Stop(ctx context.Context, q StopRequest) (StopReply, error) {
	return visit[StopReply](ctx, v, subjectStop, q, 0)
}

// Resize asks the job to change its number of ranks. It returns once the launcher has acknowledged the request.
func (v *Visitor) Resize(ctx context.Context, q ResizeRequest) (ResizeReply, error) {
	return visit[ResizeReply](ctx, v, subjectResize, q, 0)
}

// Drain asks the job to move its ranks off a host. It returns once the launcher has acknowledged the request.
func (v *Visitor) Drain(ctx context.Context, q DrainRequest) (DrainReply, error) {
	return visit[DrainReply](ctx, v, subjectDrain, q, 0)
}

// Close disconnects. If the Visitor has been streaming output or events (see [Visitor.Name]), Close first tells the
// launcher, which then need not wait for it when the job ends.
func (v *Visitor) Close() {
	if body, err := encode(leaveRequest{v.name}); err == nil && v.known && v.nc.IsConnected() {
		_ = v.nc.Publish(v.prefix+subjectLeave, body) // on failure, the launcher only waits a little longer
		_ = v.nc.FlushTimeout(leaveWithin)
	}
	v.link.close()
	v.nc.Close()
}

func visit[R any](ctx context.Context, v *Visitor, subject string, q any, hold time.Duration) (r R, err error) {
	body, err := encode(q)
	if err != nil {
		return r, err
	}
	if hold > 0 && !v.met { // detect an unresponsive launcher before starting a long poll
		if _, err := v.ask(ctx, subjectPS, nil, 0); err != nil {
			return r, err
		}
	}
	for began, try := time.Now(), 1; ; try++ {
		data, err := v.ask(ctx, subject, body, hold)
		if err != nil {
			return r, err
		}
		s, err := decode[steeringReply](data)
		switch {
		case err != nil:
			return r, fmt.Errorf("control: response from the launcher: %w", err)
		case s.Code == "":
			return decode[R](s.Body)
		case s.Code != codeBusy || time.Since(began) > visitAgain:
			return r, errors.New("control: " + s.Error)
		}
		if err := retry.Sleep(ctx, backoff(try)); err != nil {
			return r, err
		}
	}
}

// ask retries a request until there is a response. It gives up after two seconds if the launcher has never
// responded. It allows ten seconds if the launcher has responded before, or if the job has several coordinator
// replicas. For a long poll, the argument hold is the additional time that the launcher may take to respond.
func (v *Visitor) ask(ctx context.Context, subject string, body []byte, hold time.Duration) ([]byte, error) {
	patience := visitWithin
	if v.met {
		patience = visitAgain
	}
	var silent time.Time // start of the period without a response
	for try := 1; ; try++ {
		due := time.Now().Add(hold)
		data, err := v.attempt(ctx, subject, body, hold+visitWithin)
		now := time.Now()
		if silent.IsZero() {
			silent = now
			if due.Before(now) {
				silent = due
			}
		}
		switch {
		case err == nil:
			v.met = true
			return data, nil
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case v.link.life.Err() != nil:
			return nil, v.link.err()
		case now.Sub(silent) >= patience:
			return nil, fmt.Errorf("%w (%w)", ErrSilent, err)
		case now.Sub(silent) > visitElsewhere && errors.Is(err, context.DeadlineExceeded) && len(v.nc.Servers()) > 1:
			_ = v.nc.ForceReconnect() // on failure, the same broker is tried again
		}
		if err := retry.Sleep(ctx, backoff(try)); err != nil {
			return nil, err
		}
	}
}

// attempt sends a request once. It returns early if the connection breaks, which loses the response, or if another
// hub becomes the leader.
func (v *Visitor) attempt(ctx context.Context, subject string, body []byte, within time.Duration) ([]byte, error) {
	m, err := v.once(ctx, subject, body, within)
	if err != nil {
		return nil, err
	}
	return fullResponse(m, func(subject string, body []byte) (*nats.Msg, error) {
		return v.once(ctx, subject, body, responseTimeout)
	})
}

// once sends a request without retrying, and returns the response.
func (v *Visitor) once(ctx context.Context, subject string, body []byte, within time.Duration) (*nats.Msg, error) {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	stop := context.AfterFunc(v.link.current(), cancel)
	defer stop()
	answered := make(chan struct{})
	defer close(answered)
	go func(over <-chan struct{}) { // exits when the attempt ends
		select {
		case <-over:
			cancel()
		case <-answered:
		}
	}(v.leader.over())
	return v.nc.RequestWithContext(ctx, v.prefix+subject, body)
}

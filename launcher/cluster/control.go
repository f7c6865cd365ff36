package cluster

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/net/keepalive"
	"github.com/gorun-ml/gorun/launcher/words"
)

const (
	idleBound   = time.Minute     // maximum time between requests on a connection
	answerBound = 2 * time.Second // write timeout for a response
	acceptPause = 50 * time.Millisecond
)

// accept serves connections until the listener is closed, and returns once all of them have ended.
func (d *Daemon) accept(ctx context.Context) {
	var talking sync.WaitGroup
	defer talking.Wait()
	for {
		c, err := d.control.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // out of file descriptors, or the connection was aborted
			pause := time.NewTimer(acceptPause)
			select {
			case <-pause.C:
			case <-ctx.Done():
			}
			pause.Stop()
			continue
		}
		d.gate.Enter(c)
		talking.Go(func() {
			defer func() { _ = c.Close() }() // the exchange is over
			stop := context.AfterFunc(ctx, func() { _ = c.SetReadDeadline(time.Unix(1, 0)) })
			defer stop()
			t, err := d.admit(ctx, c)
			if !d.gate.Prove(c, err == nil) {
				if from := hostOf(c); err != nil && ctx.Err() == nil && d.throttled.allow(from, time.Now()) {
					d.o.Warn(fmt.Sprintf("rejected an unauthenticated peer at %s: %v", from, whyRefused(err)))
				}
				return
			}
			defer d.gate.Leave()
			d.serveConn(ctx, t)
		})
	}
}

// admit authenticates a connection with a TLS handshake, within handshakeBound.
func (d *Daemon) admit(ctx context.Context, c net.Conn) (*tls.Conn, error) {
	keepalive.Set(c, keepalive.Short)
	ctx, cancel := context.WithTimeout(ctx, handshakeBound)
	defer cancel()
	t := tls.Server(c, d.creds.server)
	if err := t.HandshakeContext(ctx); err != nil {
		return nil, err
	}
	if p := t.ConnectionState().NegotiatedProtocol; p != protocol {
		return nil, fmt.Errorf("it uses protocol %q, not %s", p, protocol)
	}
	return t, nil
}

// whyRefused returns a short, printable reason why a peer was rejected.
func whyRefused(err error) string {
	switch {
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, net.ErrClosed):
		return "it did not prove that it holds this cluster's key"
	case errors.Is(err, io.EOF):
		return "it closed the connection"
	}
	return plain(cut(err.Error(), 200))
}

func hostOf(c net.Conn) string {
	host, _, err := net.SplitHostPort(c.RemoteAddr().String())
	if err != nil {
		return c.RemoteAddr().String()
	}
	return host
}

// serveConn handles an authenticated client's requests.
func (d *Daemon) serveConn(ctx context.Context, t *tls.Conn) {
	defer d.ledger.withdraw(t)
	for {
		if t.SetReadDeadline(time.Now().Add(idleBound)) != nil || ctx.Err() != nil { // order matters: canceling ctx also sets the deadline
			return
		}
		r, err := readFrame[request](t)
		if err != nil {
			if !errors.Is(err, io.EOF) && ctx.Err() == nil {
				d.respond(t, refuse(usage("%v", err)))
			}
			return
		}
		switch {
		case r.Start != nil:
			keepalive.Set(t, keepalive.Long)
			command, lacks, err := d.commandFor(*r.Start)
			if err != nil {
				refused := refuse(err)
				refused.Bring = lacks
				if !d.respond(t, refused) || !lacks {
					return
				}
				continue
			}
			d.run(ctx, t, *r.Start, command)
			return
		case r.Past != "":
			if !d.respond(t, d.past(r.Past)) {
				return
			}
		case r.Runs != nil:
			if !d.respond(t, d.runs(*r.Runs)) {
				return
			}
		case r.Stored != nil:
			if !d.respond(t, d.stored(r.Stored)) {
				return
			}
		case r.Census != "":
			if !d.respond(t, response{Presence: d.presence(r.Census)}) {
				return
			}
		case r.Shrink != nil:
			if !d.respond(t, d.shrink(*r.Shrink)) {
				return
			}
		case r.Program != nil:
			if err := d.receive(ctx, t, *r.Program); err != nil {
				d.respond(t, refuse(err))
				return
			}
			if !d.respond(t, response{}) {
				return
			}
		case r.Queue:
			if !d.respond(t, d.queueState()) {
				return
			}
		case r.Wait != nil:
			if err := d.ledger.wait(t, *r.Wait, r.Stoppable); err != nil {
				d.respond(t, refuse(err))
				return
			}
			if !d.respond(t, response{Started: true}) {
				return
			}
		case r.Stop != nil:
			if !d.respond(t, d.stopWaiting(ctx, *r.Stop)) {
				return
			}
		case r.Status:
			if !d.respond(t, response{Status: d.status()}) {
				return
			}
		case r.Drain != nil:
			d.setDrained(!r.Drain.Undo)
			if !d.respond(t, response{Status: d.status()}) {
				return
			}
		case r.Jobs:
			if !d.respond(t, d.listJobs()) {
				return
			}
		default:
			d.respond(t, refuse(usage("request not supported by this gorun (version %s)", d.o.Version)))
			return
		}
	}
}

func (d *Daemon) respond(t *tls.Conn, a response) bool {
	return t.SetWriteDeadline(time.Now().Add(answerBound)) == nil && writeFrame(t, a) == nil
}

// run starts a job agent and supervises it until it exits. Unless the client detaches it, the job agent is stopped
// when the connection ends.
func (d *Daemon) run(ctx context.Context, t *tls.Conn, r startRequest, command []string) {
	if bytes.ContainsRune(bytes.TrimSuffix(r.Letter, []byte("\n")), '\n') {
		d.respond(t, refuse(usage("the job agent's configuration must be a single line")))
		return
	}
	if err := d.acquire(r.Slots, r.Lasting); err != nil {
		d.respond(t, refuse(err))
		return
	}
	held := &claim{Hold: holdOf(r.Letter, r.Slots), Agent: agentOf(r.Letter), Lasting: r.Lasting}
	if err := d.claims.add(held); err != nil {
		d.o.Warn(fmt.Sprintf("%v: if this agent is killed, the next one will offer %s that a job still uses", err, words.Plural(r.Slots, "slot")))
	}
	giveUp := d.ledger.hold(held.Hold, time.Now())
	c, err := startChild(command, max(1, d.o.Cores/d.o.Slots), r.Letter, held, d.o.ReadyBound)
	if err != nil {
		giveUp()
		held.drop()
		d.release(r.Slots)
		d.respond(t, refuse(fmt.Errorf("%w on host %s could not be started: %w", ErrChild, d.o.Name, err)))
		return
	}
	c.releaseHold = giveUp
	if !r.Lasting { // detached jobs are listed by their coordinators
		c.job = entryOf(r.Letter)
	}
	d.mu.Lock()
	d.children[c] = true
	d.mu.Unlock()
	var listening sync.WaitGroup
	given := make(chan struct{})
	listening.Go(func() {
		<-c.done // may take as long as the kernel blocks the process
		d.childExited(c)
		close(given)
	})
	_ = t.SetReadDeadline(time.Time{}) // TCP keepalive detects a client that disappears
	left := make(chan struct{})
	listening.Go(func() {
		defer close(left)
		defer d.unlist(c)
		for { // until the client sends End or Leave, or disconnects
			q, err := readFrame[request](t)
			switch {
			case err == nil && q.Leave && r.Lasting:
				d.respond(t, response{Started: true})
				select {
				case <-c.done:
				case <-ctx.Done(): // daemon shutdown stops the job agent
				}
				return
			case err != nil || q.End:
				return
			}
		}
	})
	d.supervise(ctx, t, c, given, left)
	_ = t.SetReadDeadline(time.Unix(1, 0)) // unblock the reading goroutine
	<-left
	select {
	case <-c.done:
		listening.Wait()
	default: // the process is stuck in the kernel; drain reports it
	}
}

// supervise notifies the client on connection t when the job agent process c is ready, and again when it has
// exited. It stops the job agent if it isn't ready in time, if the client no longer needs it, or if ctx is done.
//
// The caller signals two conditions by closing channels. Closing "left" means that the client no longer needs the
// job agent. Closing "given" means that the agent's slots are free again, which must precede the exit notice.
func (d *Daemon) supervise(ctx context.Context, t *tls.Conn, c *child, given, left <-chan struct{}) {
	bound := time.NewTimer(d.o.ReadyBound)
	defer bound.Stop()
	select {
	case <-c.ready:
		if d.respond(t, response{Started: true}) {
			select {
			case <-c.done:
			case <-left:
			case <-ctx.Done():
			}
		}
	case <-c.done:
		d.respond(t, refuse(fmt.Errorf("%w on host %s ended with %s before it was ready%s", ErrChild, d.o.Name, orZero(c.exit.How), formatStderr(c.exit.Stderr))))
		return
	case <-bound.C:
		c.kill()
		if c.end(d.o.Grace, d.kill) {
			d.respond(t, refuse(fmt.Errorf("%w on host %s was not ready after %v and was killed%s", ErrChild, d.o.Name, d.o.ReadyBound, formatStderr(c.stderrTail()))))
		}
		return
	case <-left:
	case <-ctx.Done():
	}
	if !d.finish(c) {
		return
	}
	<-given // the client may reuse the slots as soon as it gets the response
	d.respond(t, response{Ended: &c.exit})
}

func orZero(how string) string {
	if how == "" {
		return "status 0"
	}
	return how
}

// versionError returns the error for a request from a different gorun binary.
func versionError(host, version, digest string, r startRequest) error {
	return fmt.Errorf("%w: host %s has %s (sha256 %s…), this is %s (sha256 %s…): install the same gorun on both and restart gorun agent",
		ErrVersion, host, strings.TrimSpace(version), short(digest), plain(cut(r.Version, maxName)), plain(short(r.Digest)))
}

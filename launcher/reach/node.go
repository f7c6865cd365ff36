package reach

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/net/address"
	"github.com/gorun-ml/gorun/internal/net/keepalive"
	"github.com/gorun-ml/gorun/internal/net/pinned"
	"github.com/gorun-ml/gorun/internal/sys/awake"
	"github.com/gorun-ml/gorun/launcher/words"
)

// retryEvery is the delay before retrying after node 0 has responded without admitting this node.
const retryEvery = 200 * time.Millisecond

// errGone means that the connection to node 0 was lost before the job ended.
var errGone = errors.New("node-0 is gone")

// errLeaves means that this node was asked to leave before node 0 admitted it.
var errLeaves = errors.New("the node is leaving")

// A Node is any node other than node 0. It runs the job agents that node 0 requests.
type Node struct {
	Arrival
	Agent  []string      // the command of a job agent
	Start  time.Duration // how long to wait for node 0 at startup
	Return time.Duration // how long to wait for node 0 after losing the connection
}

// Serve runs the node until the job ends. It returns nil if the job succeeded, and otherwise a words.Refusal with
// the job's status.
//
// The two contexts stop the node in different ways. Canceling the leave context is graceful: this node's ranks
// leave the job after a step that all ranks complete. Canceling ctx kills them, and must cancel the leave context
// too. If the node has left the job, the returned error has status 75, or is nil if the platform does not restart
// nodes.
func (n Node) Serve(ctx, leave context.Context) error {
	for within, again := n.Start, false; ; within, again = n.Return, true {
		l, answer, err := n.arrive(leave, within, again)
		if errors.Is(err, errLeaves) {
			return n.left(leave)
		} else if err != nil {
			return err
		}
		if answer.Kind == kindOver {
			_ = l.Close() // the exchange is over
			return jobResult(answer)
		}
		n.Say(fmt.Sprintf("%s has connected to node-0 (%s), which prints the job's output", n.name(), n.first()))
		if err = n.followOrders(ctx, leave, l); !errors.Is(err, errGone) {
			return err
		}
		n.Warn(fmt.Sprintf("%v: the ranks of %s have stopped; waiting up to %v for it to return", err, n.name(), n.Return))
	}
}

func (n Node) name() string { return NodeName(n.Nodes.Index) }

// first returns the address that node 0 listens on.
func (a Arrival) first() string { return net.JoinHostPort(a.Nodes.First, strconv.Itoa(a.Nodes.Port)) }

// jobResult converts the job's final message to an error, or to nil on success.
func jobResult(over message) error {
	switch {
	case over.Status == 0:
		return nil
	case over.Text == "":
		over.Text = "see the output of node-0"
	}
	return &words.Refusal{Status: over.Status, Text: fmt.Sprintf("the job has ended with status %d: %s", over.Status, words.Line(over.Text))}
}

// left returns the result of Serve for a node that was asked to leave the job. That is normally an error with exit
// status 75, which asks the platform to restart the node. On a platform where that status would fail the whole job,
// left returns nil.
func (n Node) left(leave context.Context) error {
	text := fmt.Sprintf("%s has left the job: %v", n.name(), context.Cause(leave))
	if n.Nodes.NoRestarts {
		n.Warn(text + "; exiting with status 0, because any other would fail the whole job on this platform")
		return nil
	}
	return &words.Refusal{Status: control.StatusTemporary, Text: text}
}

// arrive connects to node 0, retrying until this node is admitted. When reconnecting, it also retries after a
// rejection, because node 0's old address may now belong to another job.
func (n Node) arrive(leave context.Context, within time.Duration, again bool) (*link, message, error) {
	ctx, cancel := awake.WithTimeoutCause(leave, within, nil)
	defer cancel()
	why := address.ErrNoAnswer
	for round := sayFirst; ; round = sayEvery {
		until, cancel := context.WithTimeout(ctx, round)
		for until.Err() == nil {
			l, answer, err := n.connect(ctx, until)
			if refusal := (*words.Refusal)(nil); err == nil || errors.As(err, &refusal) && !again {
				cancel()
				return l, answer, err
			}
			if !errors.Is(err, address.ErrNoAnswer) && !errors.Is(err, context.Canceled) {
				why = err
			}
			select {
			case <-time.After(retryEvery):
			case <-until.Done():
			}
		}
		cancel()
		switch {
		case leave.Err() != nil:
			return nil, message{}, errLeaves
		case ctx.Err() != nil:
			flag := map[bool]string{false: "--start-timeout", true: "--elastic-timeout"}[again]
			return nil, message{}, &words.Refusal{Status: control.StatusTemporary, Text: fmt.Sprintf(
				"%s has waited %v for node-0 at %s: %v; %s allows more time", n.name(), within, n.first(), why, flag)}
		}
		n.Say(fmt.Sprintf("%s is waiting for node-0 at %s: %v; timeout %v", n.name(), n.first(), why, within))
	}
}

// connect dials node 0, sends this node's hello message, and returns the connection and node 0's answer. The
// context until bounds the dial, and ctx bounds the exchange that follows.
func (n Node) connect(ctx, until context.Context) (_ *link, answer message, err error) {
	raw, err := address.Await(until, net.Dialer{}, n.first())
	if err != nil {
		return nil, answer, err
	}
	keepalive.Set(raw, keepalive.Short)
	config := n.ends().Client
	config.ServerName = n.name() // lets node 0 name the node if the keys differ
	l := newLink(tls.Client(raw, config))
	hangUp := func() { _ = raw.Close() } // the blocked call returns the error
	defer context.AfterFunc(ctx, hangUp)()
	defer time.AfterFunc(messageTimeout, hangUp).Stop()
	if err = l.Conn.(*tls.Conn).HandshakeContext(ctx); err == nil {
		l.send(message{Kind: kindHello, Hello: n.hello()})
		answer, err = l.receive()
	}
	refused := fmt.Sprintf("%s was rejected at %s: ", n.name(), n.first())
	switch {
	case errors.Is(err, pinned.ErrOther):
		err = &words.Refusal{Status: control.StatusAuth, Text: refused + otherKey}
	case err != nil:
	case answer.Kind == kindWelcome, answer.Kind == kindOver:
		return l, answer, nil
	case answer.Kind == kindRefused:
		err = &words.Refusal{Status: max(answer.Status, 1), Text: refused + words.Line(answer.Text)}
	default:
		err = errors.New(words.Line(answer.Text))
	}
	hangUp()
	return nil, answer, err
}

// followOrders executes node 0's orders. When it returns, for any reason, no rank is running on this node.
func (n Node) followOrders(ctx, leave context.Context, l *link) error {
	orders, done := make(chan message), make(chan struct{})
	var broken error // set before orders is closed
	var receiving sync.WaitGroup
	receiving.Go(func() {
		defer close(orders)
		for broken == nil {
			var m message
			if m, broken = l.receive(); broken == nil {
				select {
				case orders <- m:
				case <-done:
				}
			}
		}
	})
	var agent *Agent
	var ended <-chan struct{}
	defer func() {
		if agent != nil {
			agent.awaitSaves(ctx)
			_ = agent.Close() // never fails
		}
		close(done)
		_ = l.Close() // notifies node 0
		receiving.Wait()
	}()
	for asked := leave.Done(); asked != nil || agent != nil; {
		select {
		case m, open := <-orders:
			switch {
			case !open && asked == nil:
				return n.left(leave)
			case !open:
				return fmt.Errorf("%w (%v)", errGone, words.Reason(broken))
			case m.Kind == kindOver:
				return jobResult(m)
			case m.Kind == kindStop && agent != nil:
				_ = agent.Close() // never fails
			case m.Kind == kindStart && agent == nil:
				if agent = n.start(leave, l, m.Letter); agent != nil {
					ended = agent.Ended()
					keepalive.Set(l.Conn, keepalive.Long)
				}
			}
		case <-ended:
			keepalive.Set(l.Conn, keepalive.Short) // node 0 may have moved to another address
			l.send(endedBy(agent.Err()))
			agent, ended = nil, nil
		case <-asked:
			asked = nil
			l.send(message{Kind: kindLeaving})
			if agent != nil {
				_ = agent.cmd.Process.Signal(syscall.SIGUSR1) // asks its ranks to leave; it may have exited
			}
		case <-ctx.Done():
			return n.left(leave)
		}
	}
	return n.left(leave)
}

// start starts a job agent and reports the result to node 0. It returns nil on failure.
func (n Node) start(ctx context.Context, l *link, config []byte) *Agent {
	b := timeouts{}.orDefault()
	ctx, cancel := awake.WithTimeoutCause(ctx, b.ready, fmt.Errorf("its agent was not ready within %v", b.ready))
	defer cancel()
	a, err := start(n.name(), n.Agent, nil, b.leave)
	if err == nil {
		err = a.within(ctx, func() error { return a.serve(config, 1) })
	}
	if err != nil {
		n.Warn(words.Line(err.Error()))
		l.send(endedBy(err))
		return nil
	}
	a.watch()
	l.send(message{Kind: kindReady})
	return a
}

// endedBy returns the message that reports why an agent exited.
func endedBy(err error) message {
	m := message{Kind: kindEnded, Text: "its agent has exited"}
	if f := (*Failure)(nil); errors.As(err, &f) {
		m.Status, m.Text = f.Status, f.Text
	} else if cause := errors.Unwrap(err); cause != nil {
		m.Text += ": " + cause.Error()
	}
	return m
}

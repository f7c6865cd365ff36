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

	"github.com/gorun-ml/gorun/internal/address"
	"github.com/gorun-ml/gorun/internal/awake"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/pinned"
	"github.com/gorun-ml/gorun/launcher/words"
)

// knockEvery is the pause after node 0 has answered, and has not let this node in.
const knockEvery = 200 * time.Millisecond

// errGone means that the connection to node 0 has ended before the job.
var errGone = errors.New("node-0 is gone")

// errLeaves means that this node was asked to leave before node 0 let it in.
var errLeaves = errors.New("the node leaves")

// Node is any node but the first: it runs the job agents that node 0 asks for.
type Node struct {
	Arrival
	Agent  []string      // the command of a job agent
	Start  time.Duration // for node 0 to answer
	Return time.Duration // for it to answer again, once it was lost
}

// Serve returns when the job has ended: nil if it went well, and else a words.Refusal with its status.
// When leave ends, the ranks leave this node after a step that all complete. When ctx ends, they are
// killed. ctx ends leave too. A node that has left returns status 75, or nil if the platform does not restart nodes.
func (n Node) Serve(ctx, leave context.Context) error {
	for within, again := n.Start, false; ; within, again = n.Return, true {
		l, answer, err := n.arrive(leave, within, again)
		if errors.Is(err, errLeaves) {
			return n.left(leave)
		} else if err != nil {
			return err
		}
		if answer.Kind == kindOver {
			_ = l.Close() // all is said
			return verdict(answer)
		}
		n.Say(fmt.Sprintf("%s has arrived at node-0 (%s), which shows what the job does", n.name(), n.first()))
		if err = n.obey(ctx, leave, l); !errors.Is(err, errGone) {
			return err
		}
		n.Warn(fmt.Sprintf("%v: the ranks of %s have ended; waiting up to %v for it to return", err, n.name(), n.Return))
	}
}

func (n Node) name() string { return NodeName(n.Nodes.Index) }

// first is where node 0 listens.
func (a Arrival) first() string { return net.JoinHostPort(a.Nodes.First, strconv.Itoa(a.Nodes.Port)) }

// verdict is how a job has ended.
func verdict(over message) error {
	switch {
	case over.Status == 0:
		return nil
	case over.Text == "":
		over.Text = "the output of node-0 says why"
	}
	return &words.Refusal{Status: over.Status, Text: fmt.Sprintf("the job has ended with status %d: %s", over.Status, words.Line(over.Text))}
}

// left returns the result of a node that was asked to leave. Status 75 asks the platform to restart the node.
// Where that status would fail the job, which continues on the other nodes, the result is success.
func (n Node) left(leave context.Context) error {
	text := fmt.Sprintf("%s has left the job: %v", n.name(), context.Cause(leave))
	if n.Nodes.NoRestarts {
		n.Warn(text + "; exiting with status 0, because any other would fail the whole job on this platform")
		return nil
	}
	return &words.Refusal{Status: control.StatusTemporary, Text: text}
}

// arrive dials node 0 until it is let in. A node that comes again outlasts a refusal, because the
// old address of node 0 may be another job's by now.
func (n Node) arrive(leave context.Context, within time.Duration, again bool) (*link, message, error) {
	ctx, cancel := awake.WithTimeoutCause(leave, within, nil)
	defer cancel()
	why := address.ErrNoAnswer
	for round := sayFirst; ; round = sayEvery {
		until, cancel := context.WithTimeout(ctx, round)
		for until.Err() == nil {
			l, answer, err := n.knock(ctx, until)
			if refusal := (*words.Refusal)(nil); err == nil || errors.As(err, &refusal) && !again {
				cancel()
				return l, answer, err
			}
			if !errors.Is(err, address.ErrNoAnswer) && !errors.Is(err, context.Canceled) {
				why = err
			}
			select {
			case <-time.After(knockEvery):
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
		n.Say(fmt.Sprintf("%s waits for node-0 at %s: %v; for %v at most", n.name(), n.first(), why, within))
	}
}

// knock connects before until ends, and says hello before ctx does.
func (n Node) knock(ctx, until context.Context) (_ *link, answer message, err error) {
	raw, err := address.Await(until, net.Dialer{KeepAliveConfig: keepAlive}, n.first())
	if err != nil {
		return nil, answer, err
	}
	config := n.ends().Client
	config.ServerName = n.name() // so that node 0 can name who holds another key
	l := newLink(tls.Client(raw, config))
	hangUp := func() { _ = raw.Close() } // what waits for it tells
	defer context.AfterFunc(ctx, hangUp)()
	defer time.AfterFunc(talkWithin, hangUp).Stop()
	if err = l.Conn.(*tls.Conn).HandshakeContext(ctx); err == nil {
		l.send(message{Kind: kindHello, Hello: n.hello()})
		answer, err = l.receive()
	}
	refused := fmt.Sprintf("%s is refused at %s: ", n.name(), n.first())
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

// obey does what node 0 says. Whatever ends it, no rank is left on this node then.
func (n Node) obey(ctx, leave context.Context, l *link) error {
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
			_ = agent.Close() // never fails
		}
		close(done)
		_ = l.Close() // which tells node 0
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
				return verdict(m)
			case m.Kind == kindStop && agent != nil:
				_ = agent.Close() // never fails
			case m.Kind == kindStart && agent == nil:
				if agent = n.start(leave, l, m.Letter); agent != nil {
					ended = agent.Ended()
				}
			}
		case <-ended:
			l.send(endedBy(agent.Err()))
			agent, ended = nil, nil
		case <-asked:
			asked = nil
			l.send(message{Kind: kindLeaving})
			if agent != nil {
				_ = agent.cmd.Process.Signal(syscall.SIGUSR1) // its ranks are to leave; it may have ended
			}
		case <-ctx.Done():
			return n.left(leave)
		}
	}
	return n.left(leave)
}

// start starts a job agent, and tells node 0 what came of that. It returns nil if it doesn't run.
func (n Node) start(ctx context.Context, l *link, letter []byte) *Agent {
	b := bounds{}.orDefault()
	ctx, cancel := awake.WithTimeoutCause(ctx, b.ready, fmt.Errorf("its agent was not ready within %v", b.ready))
	defer cancel()
	a, err := start(n.name(), n.Agent, nil, b.leave)
	if err == nil {
		err = a.within(ctx, func() error { return a.serve(letter, 1) })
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

// endedBy tells why an agent has ended.
func endedBy(err error) message {
	m := message{Kind: kindEnded, Text: "its agent has ended"}
	if f := (*Failure)(nil); errors.As(err, &f) {
		m.Status, m.Text = f.Status, f.Text
	} else if cause := errors.Unwrap(err); cause != nil {
		m.Text += ": " + cause.Error()
	}
	return m
}

package control

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nuid"

	"github.com/gorun-ml/gorun/internal/rendezvous"
)

const (
	pollFor     = 10 * time.Second // how long the hub holds a long poll before it sends an empty response
	maxWatchers = 1 << 16          // maximum pending watches
	maxSenders  = 1 << 16          // maximum senders whose last sequence number is remembered
)

// A Handler receives the workers' messages, one call at a time and in each worker's send order. Its methods must
// not block for long and must not call Hub.Close.
//
// If a method returns nil, the message is considered permanently recorded. It returns [ErrElsewhere] to leave the
// message to another coordinator replica. The message is then neither acknowledged nor marked as seen, and the
// sender retries until some replica responds.
type Handler interface {
	Registered(m rendezvous.Member) error // a candidate is ready to be assigned a rank
	Reported(r Report)
	Pulsed(p Pulse)
	Failed(f Failure) error
	Finished(f Finish) error
	Saved(s Saved) error
	Stranded(s Stranded) error
	Said(member, line string) error
	// Current returns nil if the Hub's rendezvous store is known to hold the newest generation. A coordinator
	// replica knows that only while it is the leader.
	Current() error
}

// ErrElsewhere means that this coordinator replica is not the leader, so another replica's Hub must handle the
// request.
var ErrElsewhere = errors.New("control: another hub is responsible for this request")

// A Hub is the launcher's end of a job's control plane. It responds to workers' requests and broadcasts the
// launcher's commands.
type Hub struct {
	nc      *nats.Conn
	prefix  string
	store   rendezvous.Store
	handler Handler
	role    func() Role
	poll    time.Duration

	ctx      context.Context // canceled by Close
	cancel   context.CancelFunc
	joined   sync.WaitGroup
	watchers chan struct{} // one token per pending watch

	seqs    lastSeqs          // used only by the subjectUp loop
	reports map[string]uint64 // number of each sender's next report; used only by the subjectUp loop
	long    longAnswers

	generations generationReplies

	mu   sync.Mutex
	subs []*nats.Subscription
	last order
}

// NewHub returns a hub that serves the job on nc. The caller keeps ownership of nc, which must outlive the hub.
func NewHub(nc *nats.Conn, job string, store rendezvous.Store, h Handler) (*Hub, error) {
	return NewSharedHub(nc, job, store, h, func() Role { return Leads })
}

// Role is the leadership state of a Hub. A detached job has one Hub in each coordinator replica, and at most one of
// them is the leader.
type Role uint8

// The roles of a hub.
const (
	Leads      Role = iota // this hub is the leader and handles workers' messages
	Follows                // another hub is the leader
	Leaderless             // there is currently no leader
	Absent                 // this hub has no job state yet and does not respond
)

// NewSharedHub returns the Hub for one of a detached job's coordinator replicas. The callback role reports whether
// the replica is currently the leader. Every replica serves generations and commands, and receives rank output and
// step reports. Only the leader handles messages that need an acknowledgment, file requests and queries about the
// job.
func NewSharedHub(nc *nats.Conn, job string, store rendezvous.Store, h Handler, role func() Role) (*Hub, error) {
	p, err := prefix(job)
	if err != nil {
		return nil, err
	}
	hub := &Hub{
		nc: nc, prefix: p, store: store, handler: h, role: role, poll: pollFor,
		watchers: make(chan struct{}, maxWatchers),
		seqs:     make(lastSeqs),
		reports:  map[string]uint64{},
		long:     longAnswers{subject: subjectLong + nuid.Next(), held: map[string]longAnswer{}},
	}
	hub.ctx, hub.cancel = context.WithCancel(context.Background())
	err = errors.Join(
		hub.serve(subjectUp, hub.up),
		hub.serve(subjectWatch, hub.watch),
		hub.serve(subjectCommit, hub.commit),
		hub.serve(subjectOrder, hub.order),
		hub.serve(subjectLease, hub.lease),
		hub.serve(hub.long.subject, hub.long.piece),
	)
	if err == nil {
		// Subscriptions take effect once the broker has responded.
		err = nc.FlushTimeout(5 * time.Second)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("control: serving job %s: %w", job, err), hub.Close())
	}
	return hub, nil
}

// leads reports whether this hub is the leader, and should therefore respond to m. If there is no leader, it tells
// the sender to retry.
func (h *Hub) leads(m *nats.Msg) bool {
	role := h.role()
	if role == Leaderless {
		h.answer(m, reply{Code: codeBusy, Error: "the job currently has no leader"})
	}
	return role == Leads
}

// Turn announces that this hub's coordinator replica has become the leader. Clients that are waiting for a response
// from the previous leader then resend their requests.
func (h *Hub) Turn() error {
	if err := h.nc.Publish(h.prefix+subjectTurn, nil); err != nil {
		return fmt.Errorf("control: announcing the new leader: %w", err)
	}
	return nil
}

// serve calls f for each message on subject, from a single goroutine that Close waits for.
func (h *Hub) serve(subject string, f func(*nats.Msg)) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.ctx.Err() != nil {
		return ErrClosed
	}
	sub, err := h.nc.SubscribeSync(h.prefix + subject)
	if err != nil {
		return err
	}
	h.subs = append(h.subs, sub)
	h.joined.Go(func() {
		for {
			m, err := sub.NextMsgWithContext(h.ctx)
			switch {
			case err == nil:
				f(m)
			case errors.Is(err, nats.ErrSlowConsumer):
				// Messages were dropped. Senders that need a response will retry.
			default:
				return
			}
		}
	})
	return nil
}

// up dispatches a worker's message on one of the "up.*" subjects, such as a registration, step report or heartbeat,
// to the Handler.
func (h *Hub) up(m *nats.Msg) {
	subject := strings.TrimPrefix(m.Subject, h.prefix)
	if subject == subjectReport {
		h.reported(m)
		return
	}
	if subject == subjectPulse {
		if p, err := decode[Pulse](m.Data); err == nil {
			h.handler.Pulsed(p)
		}
		return
	}
	if !h.leads(m) {
		return
	}
	if subject == subjectCurrent {
		h.current(m)
		return
	}
	l, err := decode[envelope](m.Data)
	if err == nil {
		err = h.seqs.once(l, func() error { return h.deliver(subject, l.Body) })
	}
	if !errors.Is(err, ErrElsewhere) {
		h.answer(m, replyError(err))
	}
}

// current responds to a request for the job's newest generation. The rendezvous store of a coordinator replica may
// be stale, so the hub first confirms through Handler.Current that its own is up to date.
func (h *Hub) current(m *nats.Msg) {
	err := h.handler.Current()
	if errors.Is(err, ErrElsewhere) {
		return
	}
	var g rendezvous.Generation
	if err == nil {
		ctx, cancel := context.WithTimeout(h.ctx, responseTimeout)
		defer cancel()
		g, err = h.store.Watch(ctx, 0) // doesn't block: clients ask only after the first generation
	}
	if err != nil {
		h.answer(m, replyError(err))
		return
	}
	q, _ := decode[watchRequest](m.Data) // clients of 0.2.0 and earlier send nothing
	h.answerGeneration(m, q, g)
}

// answerGeneration responds to request m, whose content is q, with generation g.
func (h *Hub) answerGeneration(m *nats.Msg, q watchRequest, g rendezvous.Generation) {
	data, err := h.generations.encode(q, g)
	h.send(m, data, err)
}

// lastSeqs deduplicates retried messages. It maps each sender to the sequence number of its last handled message.
type lastSeqs map[string]uint64

// once calls the function deliver unless message l is a duplicate. It then records l as seen, unless the result is
// ErrElsewhere. A sender has only one message in flight, so storing its last sequence number is enough.
func (h lastSeqs) once(l envelope, deliver func() error) error {
	if l.Seq <= h[l.From] {
		return nil
	}
	err := deliver()
	if errors.Is(err, ErrElsewhere) {
		return err
	}
	if len(h) >= maxSenders {
		clear(h) // a duplicated line is better than running out of memory
	}
	h[l.From] = l.Seq
	return err
}

func (h *Hub) deliver(subject string, body json.RawMessage) error {
	switch subject {
	case subjectRegister:
		m, err := decode[rendezvous.Member](body)
		if err == nil {
			err = checkMember(m)
		}
		if err != nil {
			return err
		}
		return h.handler.Registered(m)
	case subjectFail:
		f, err := decode[Failure](body)
		if err != nil {
			return err
		}
		return h.handler.Failed(f)
	case subjectFinish:
		f, err := decode[Finish](body)
		if err != nil {
			return err
		}
		return h.handler.Finished(f)
	case subjectSaved:
		s, err := decode[Saved](body)
		if err != nil {
			return err
		}
		return h.handler.Saved(s)
	case subjectStranded:
		s, err := decode[Stranded](body)
		if err != nil {
			return err
		}
		return h.handler.Stranded(s)
	case subjectSay:
		s, err := decode[sayRequest](body)
		if err != nil {
			return err
		}
		return h.handler.Said(s.Member, s.Line)
	}
	return fmt.Errorf("unknown subject %q: the worker and the launcher run different versions", subject)
}

// watch handles a worker's long poll for a membership change. It responds when there is a newer generation or the
// poll times out.
func (h *Hub) watch(m *nats.Msg) {
	if h.role() == Absent {
		return
	}
	q, err := decode[watchRequest](m.Data)
	if err != nil {
		h.answer(m, replyError(err))
		return
	}
	select {
	case h.watchers <- struct{}{}:
	default:
		h.answer(m, reply{Code: codeBusy, Error: fmt.Sprintf("%d watches are already pending", maxWatchers)})
		return
	}
	h.joined.Go(func() {
		defer func() { <-h.watchers }()
		ctx, cancel := context.WithTimeout(h.ctx, h.poll)
		defer cancel()
		g, err := h.store.Watch(ctx, q.After)
		switch {
		case err == nil:
			h.answerGeneration(m, q, g)
		case h.ctx.Err() != nil && h.role() != Leads:
			// Another hub also holds this request and will respond.
		case h.ctx.Err() != nil:
			h.answer(m, reply{Code: codeOver, Error: "the launcher has ended the job"})
		case ctx.Err() != nil:
			h.answer(m, reply{})
		default:
			h.answer(m, replyError(err))
		}
	})
}

// commit handles a client's request to commit a new generation, by forwarding it to the rendezvous store.
func (h *Hub) commit(m *nats.Msg) {
	if !h.leads(m) {
		return
	}
	q, err := decode[commitRequest](m.Data)
	if err == nil {
		err = h.store.Commit(h.ctx, q.Prev, q.Next)
	}
	h.answer(m, replyError(err))
}

// order responds with the launcher's latest command to the ranks, for a client that has just connected or
// reconnected.
func (h *Hub) order(m *nats.Msg) {
	if h.role() == Absent {
		return
	}
	h.mu.Lock()
	o := h.last
	h.mu.Unlock()
	h.respond(m, o)
}

// Command broadcasts c to all ranks. The hub retains the latest command, so that clients can fetch it when they
// connect or reconnect. A stop cannot be revoked.
func (h *Hub) Command(c Command) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.ctx.Err() != nil {
		return ErrClosed
	}
	if h.last.Command.Stop && !c.Stop {
		c.Stop, c.Why = true, h.last.Command.Why
	}
	c.Why = cut(c.Why)
	h.last = order{Seq: h.last.Seq + 1, Command: c}
	data, err := encode(h.last)
	if err != nil {
		return err
	}
	if err := h.nc.Publish(h.prefix+subjectCommand, data); err != nil {
		return fmt.Errorf("control: command to all ranks: %w", err)
	}
	return nil
}

// ServePS answers requests from gorun ps with the result of calling state, encoded as JSON.
func (h *Hub) ServePS(state func() any) error {
	err := h.serveState(subjectPS, state)
	if err != nil {
		return fmt.Errorf("control: serving ps: %w", err)
	}
	return nil
}

// serveState responds to requests on subject with the result of calling state, while this hub is the leader.
// Followers stay silent, because they cannot know how stale their state is. A follower that is partitioned from the
// other replicas may still be reachable by a CLI command.
func (h *Hub) serveState(subject string, state func() any) error {
	return h.serve(subject, func(m *nats.Msg) {
		if h.role() == Leads {
			h.respond(m, state())
		}
	})
}

// ServeKeepers answers requests for the list of a detached job's coordinator replicas with the result of calling
// keepers.
func (h *Hub) ServeKeepers(keepers func() Keepers) error {
	if err := h.serveState(subjectKeepers, func() any { return keepers() }); err != nil {
		return fmt.Errorf("control: serving the coordinator list: %w", err)
	}
	return nil
}

// ServeBegun answers requests about whether a detached job has started. The callback missing provides the response,
// which lists the hosts that the job still waits for. Any coordinator replica that has the job's state responds,
// because a stale response only makes the client ask again.
func (h *Hub) ServeBegun(missing func() []string) error {
	err := h.serve(subjectBegun, func(m *nats.Msg) {
		if h.role() != Absent {
			h.respond(m, missing())
		}
	})
	if err != nil {
		return fmt.Errorf("control: serving begun: %w", err)
	}
	return nil
}

// answer replies to a request. Delivery errors are ignored, because the sender retries.
func (h *Hub) answer(m *nats.Msg, r reply) { h.respond(m, r) }

func (h *Hub) respond(m *nats.Msg, v any) {
	data, err := encodeWithin(v, maxAnswer)
	h.send(m, data, err)
}

// send responds to m with data, or with err if that is not nil.
func (h *Hub) send(m *nats.Msg, data []byte, err error) {
	switch {
	case m.Reply == "":
		return
	case err != nil:
		data, _ = json.Marshal(reply{Code: codeBad, Error: err.Error()})
	case len(data) > MaxMessage:
		_ = m.RespondMsg(h.long.hold(data, time.Now()))
		return
	}
	_ = m.Respond(data)
}

// Close stops serving and tells pending watches that the job is over. The handler is not called after Close
// returns.
func (h *Hub) Close() error {
	h.cancel()
	h.mu.Lock()
	subs := h.subs
	h.subs = nil
	h.mu.Unlock()
	for _, s := range subs {
		_ = s.Unsubscribe() // fails only if the connection is already closed
	}
	h.joined.Wait()
	_ = h.nc.FlushTimeout(time.Second) // send the last responses and commands
	return nil
}

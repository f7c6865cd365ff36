package cluster

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/gorun-ml/gorun/launcher/queue"
)

// tellQueue is this host's slots, who has them, and who waits here.
func (d *Daemon) tellQueue() answer {
	s := d.status()
	s.Hosts = slices.DeleteFunc(s.Hosts, func(h HostInfo) bool { return h.Name != s.Self })
	return answer{Status: s, Queue: d.ledger.accounts()}
}

// Queue is who has slots of a cluster and who waits for some, as its hosts have told it.
type Queue struct {
	Hosts   []HostInfo // all that Find has found, with what is free there now
	Holds   []queue.Hold
	Uses    []queue.Use // by jobs that have ended
	Tickets []queue.Ticket
	Missing []error // hosts that don't answer

	offers []queue.Host // of those that answer
}

// Queue asks all hosts who has their slots and who waits, all at once.
func (c *Client) Queue(ctx context.Context) Queue {
	q := Queue{Hosts: c.Hosts()}
	told := make([]*accounts, len(q.Hosts))
	errs := make([]error, len(q.Hosts))
	c.each(func(i int, _ HostInfo) { told[i], errs[i] = c.accountsOf(ctx, &q.Hosts[i]) })
	for i, h := range q.Hosts {
		if errs[i] != nil {
			q.Missing = append(q.Missing, errs[i])
			continue
		}
		if !h.Drained && c.Suits(h) {
			q.offers = append(q.offers, queue.Host{Name: h.Name, Slots: h.Slots, Free: h.Free, Labels: h.Labels})
		}
		if told[i] == nil {
			continue // it is older, and keeps no ledger
		}
		for _, held := range told[i].Holds {
			held.Host = h.Name
			q.Holds = append(q.Holds, held)
		}
		for _, u := range told[i].Uses {
			u.Host = h.Name
			q.Uses = append(q.Uses, u)
		}
		for _, t := range told[i].Tickets {
			t.Host = h.Name
			q.Tickets = append(q.Tickets, t)
		}
	}
	return q
}

// Holds returns who has slots of one host now.
func (c *Client) Holds(ctx context.Context, host string) ([]queue.Hold, error) {
	a, err := c.call(ctx, host, request{Status: true, Queue: true})
	if err != nil || a.Queue == nil { // an older daemon keeps no ledger
		return nil, err
	}
	return a.Queue.Holds, nil
}

// Line is the order of those who wait, with own if it isn't among them, and the slots that are
// open to all.
func (q Queue) Line(own ...queue.Ticket) (turns []queue.Turn, open []queue.Host) {
	all := slices.Clone(q.Tickets)
	for _, t := range own {
		if !slices.ContainsFunc(all, func(o queue.Ticket) bool { return o.ID == t.ID }) {
			all = append(all, t)
		}
	}
	return queue.Line(q.offers, q.Holds, q.Uses, all)
}

// accountsOf asks one host, and notes what is free there. An older one tells only that.
func (c *Client) accountsOf(ctx context.Context, h *HostInfo) (*accounts, error) {
	bounded, cancel := context.WithTimeoutCause(ctx, jobsBound, fmt.Errorf("no answer within %v", jobsBound))
	defer cancel()
	t, err := c.connect(bounded, *h)
	var a answer
	if err == nil {
		a, _, err = exchange(bounded, t, request{Status: true, Queue: true})
	}
	if err != nil {
		return nil, fmt.Errorf("host %s doesn't tell who has its slots: %w", h.Name, err)
	}
	if a.Status != nil {
		for _, own := range a.Status.Hosts {
			if own.Name == a.Status.Self && own.Name == h.Name {
				h.Free, h.Jobs, h.Drained = own.Free, own.Jobs, own.Drained
			}
		}
	}
	return a.Queue, nil
}

// connect connects to a host that was told of.
func (c *Client) connect(ctx context.Context, h HostInfo) (*tls.Conn, error) {
	ip, _, err := net.SplitHostPort(h.Addr)
	if err != nil {
		return nil, fmt.Errorf("%w: host %s at %q: %w", ErrLost, h.Name, h.Addr, err)
	}
	return dialControl(ctx, net.JoinHostPort(ip, strconv.Itoa(h.ControlPort)), c.creds)
}

// Place is a place in the queue, at one of the cluster's hosts. It lasts as long as the
// connection does.
type Place struct {
	Host string
	conn *tls.Conn
}

// Enqueue takes a place at a host that keeps a ledger; the one that Find has asked comes first.
func (c *Client) Enqueue(ctx context.Context, t queue.Ticket) (*Place, error) {
	all := slices.Clone(c.hosts)
	slices.SortStableFunc(all, func(a, b HostInfo) int { return cmp.Compare(asked(b, c.self), asked(a, c.self)) })
	err := ErrNobody
	for _, h := range all {
		var conn *tls.Conn
		if conn, err = c.connect(ctx, h); err != nil {
			continue
		}
		p := &Place{h.Name, conn}
		if err = p.Renew(t); err == nil {
			return p, nil
		}
		p.Leave()
	}
	return nil, err
}

func asked(h HostInfo, self string) int {
	if h.Name == self {
		return 1
	}
	return 0
}

// Renew says that its gorun still waits. It has to within a minute, so that one which is stopped
// holds up nobody for longer.
func (p *Place) Renew(t queue.Ticket) error {
	_ = p.conn.SetDeadline(time.Now().Add(statusBound))
	a := answer{}
	err := writeFrame(p.conn, request{Wait: &t, Stoppable: true})
	if err == nil {
		a, err = readFrame[answer](p.conn)
	}
	switch {
	case err != nil:
		return fmt.Errorf("host %s: %w: %w", p.Host, ErrLost, alert(err))
	case a.Refused != nil:
		return a.Refused.err()
	}
	return nil
}

// Leave gives the place up. It may be called on none, and again.
func (p *Place) Leave() {
	if p != nil {
		_ = p.conn.Close() // which says it
	}
}

// Turns is who waits, in the order in which they start.
func (q Queue) Turns() []queue.Turn {
	turns, _ := q.Line()
	return turns
}

// Told is the hosts with who has their slots, each job once, and with who waits there.
func (q Queue) Told() []HostInfo {
	turns := q.Turns()
	hosts := slices.Clone(q.Hosts)
	for i := range hosts {
		h := &hosts[i]
		for _, held := range q.Holds {
			at := slices.IndexFunc(h.Held, func(o queue.Hold) bool { return o.Job == held.Job && o.User == held.User })
			switch {
			case held.Host != h.Name:
			case at < 0:
				h.Held = append(h.Held, held)
			default: // it has come to have more
				h.Held[at].Slots += held.Slots
				h.Held[at].For = max(h.Held[at].For, held.For)
			}
		}
		slices.SortFunc(h.Held, func(a, b queue.Hold) int { return cmp.Or(cmp.Compare(b.For, a.For), cmp.Compare(a.Job, b.Job)) })
		for _, t := range turns {
			if t.Host == h.Name {
				h.Waiting = append(h.Waiting, t)
			}
		}
	}
	return hosts
}

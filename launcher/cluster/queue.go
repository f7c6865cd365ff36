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

// queueState returns this host's slots, the jobs that hold them, and the jobs queued here.
func (d *Daemon) queueState() response {
	s := d.status()
	s.Hosts = slices.DeleteFunc(s.Hosts, func(h HostInfo) bool { return h.Name != s.Self })
	return response{Status: s, Queue: d.ledger.accounts()}
}

// A Queue is a snapshot of the running and queued jobs of a cluster, as reported by its hosts.
type Queue struct {
	Hosts   []HostInfo // all hosts from Find, with up-to-date free slots
	Holds   []queue.Hold
	Uses    []queue.Use // usage of finished jobs
	Tickets []queue.Ticket
	Missing []error // errors of hosts that didn't respond

	offers []queue.Host // usable hosts that responded
}

// Queue queries all hosts concurrently for their running and queued jobs.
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
			continue // an older daemon keeps no ledger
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

// Holds returns the jobs that currently hold slots on a host.
func (c *Client) Holds(ctx context.Context, host string) ([]queue.Hold, error) {
	a, err := c.call(ctx, host, request{Status: true, Queue: true})
	if err != nil || a.Queue == nil { // an older daemon keeps no ledger
		return nil, err
	}
	return a.Queue.Holds, nil
}

// Line computes the order in which the queued jobs will start. It returns the jobs in that order, and each host's
// free slots that are not reserved for any of them. The caller's own slot requests, own, are included even if they
// are not queued yet.
func (q Queue) Line(own ...queue.Ticket) (turns []queue.Turn, open []queue.Host) {
	all := slices.Clone(q.Tickets)
	for _, t := range own {
		if !slices.ContainsFunc(all, func(o queue.Ticket) bool { return o.ID == t.ID }) {
			all = append(all, t)
		}
	}
	return queue.Line(q.offers, q.Holds, q.Uses, all)
}

// accountsOf fetches a host's slot usage and queued jobs, and updates its free slots in h. An older daemon reports
// only the free slots, and the result is then nil.
func (c *Client) accountsOf(ctx context.Context, h *HostInfo) (*accounts, error) {
	bounded, cancel := context.WithTimeoutCause(ctx, jobsBound, fmt.Errorf("no answer within %v", jobsBound))
	defer cancel()
	t, err := c.connect(bounded, *h)
	var a response
	if err == nil {
		a, _, err = exchange(bounded, t, request{Status: true, Queue: true})
	}
	if err != nil {
		return nil, fmt.Errorf("cannot get the slot usage of host %s: %w", h.Name, err)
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

// connect connects to the control port of h.
func (c *Client) connect(ctx context.Context, h HostInfo) (*tls.Conn, error) {
	ip, _, err := net.SplitHostPort(h.Addr)
	if err != nil {
		return nil, fmt.Errorf("%w: host %s at %q: %w", ErrLost, h.Name, h.Addr, err)
	}
	return dialControl(ctx, net.JoinHostPort(ip, strconv.Itoa(h.ControlPort)), c.creds)
}

// A Place is a job's entry in the queue, held by one of the cluster's hosts. It lasts as long as the connection to
// that host.
type Place struct {
	Host string
	conn *tls.Conn
}

// Enqueue adds a job's request for slots to the cluster's queue, by storing it on the first host that accepts it.
// It prefers the host that Find queried.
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

// Renew confirms that the job is still waiting. It must be called at least once per minute, so that a suspended
// client cannot block the queue for longer.
func (p *Place) Renew(t queue.Ticket) error {
	_ = p.conn.SetDeadline(time.Now().Add(statusBound))
	a := response{}
	err := writeFrame(p.conn, request{Wait: &t, Stoppable: true})
	if err == nil {
		a, err = readFrame[response](p.conn)
	}
	switch {
	case err != nil:
		return fmt.Errorf("host %s: %w: %w", p.Host, ErrLost, alert(err))
	case a.Refused != nil:
		return a.Refused.err()
	}
	return nil
}

// Leave removes the job from the queue. It is safe to call on a nil Place, and more than once.
func (p *Place) Leave() {
	if p != nil {
		_ = p.conn.Close() // closing the connection withdraws the ticket
	}
}

// Turns returns the queued jobs in start order.
func (q Queue) Turns() []queue.Turn {
	turns, _ := q.Line()
	return turns
}

// Told returns the cluster's hosts with their Held and Waiting fields filled in. Held has one entry for each job
// that holds slots on the host. Waiting lists the jobs that are queued there.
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
			default: // the job acquired more slots later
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

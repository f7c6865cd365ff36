package cluster

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"syscall"
	"time"
)

// leaveSignal tells a job agent that its host is shutting down, so that the job moves its ranks elsewhere.
const leaveSignal = syscall.SIGUSR1

const defaultLeave = 15 * time.Second

// A drainRequest makes a host stop accepting job agents or, with Undo, accept them again.
type drainRequest struct {
	Undo bool `json:"undo,omitempty"`
}

// setDrained sets whether the host is drained, which means that it offers no slots to new jobs.
func (d *Daemon) setDrained(on bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.drained == on {
		return
	}
	d.drained = on
	d.offerChanged()
	state := "is drained: it offers no slots until gorun drain --undo " + d.o.Name
	if !on {
		state = "offers its slots again"
	}
	d.o.Log("host " + d.o.Name + " " + state)
}

// offered returns the number of slots available to new jobs. The caller must hold mu.
func (d *Daemon) offered() int {
	if d.drained {
		return 0
	}
	return max(d.free, 0) // free is negative if a previous daemon offered more slots
}

// Leave asks jobs to move their ranks off this host. It waits until all job agents have exited, Options.LeaveBound
// has passed or ctx is done. Serve stops any remaining job agents when it returns.
func (d *Daemon) Leave(ctx context.Context) {
	d.mu.Lock()
	d.drained = true
	d.offerChanged()
	children := slices.Collect(maps.Keys(d.children))
	d.mu.Unlock()
	for _, c := range children {
		c.signal(leaveSignal)
	}
	ctx, cancel := context.WithTimeout(ctx, d.o.LeaveBound)
	defer cancel()
	stop := context.AfterFunc(ctx, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.idle.Broadcast()
	})
	defer stop()
	d.mu.Lock()
	defer d.mu.Unlock()
	for d.jobs > 0 && ctx.Err() == nil {
		d.idle.Wait()
	}
}

// Drain makes a host stop offering its slots or, with undo, offer them again.
func (c *Client) Drain(ctx context.Context, host string, undo bool) error {
	i := slices.IndexFunc(c.hosts, func(h HostInfo) bool { return h.Name == host })
	if i < 0 {
		return c.unknown(host)
	}
	ip, _, err := net.SplitHostPort(c.hosts[i].Addr)
	if err != nil {
		return fmt.Errorf("%w: host %s at %q: %w", ErrLost, host, c.hosts[i].Addr, err)
	}
	t, err := dialControl(ctx, net.JoinHostPort(ip, strconv.Itoa(c.hosts[i].ControlPort)), c.creds)
	if err != nil {
		return fmt.Errorf("host %s: %w", host, err)
	}
	_, _, err = exchange(ctx, t, request{Drain: &drainRequest{Undo: undo}})
	return err
}

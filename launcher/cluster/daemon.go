package cluster

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/net/gate"
	"github.com/gorun-ml/gorun/launcher/membership"
	"github.com/gorun-ml/gorun/launcher/words"
)

// Options configures the resources that a daemon offers and the address that it listens on.
type Options struct {
	Key      Key
	Name     string // unique in the cluster
	Bind     string // an IP address of this host
	Port     int    // gossip port; the control port is the next one. 0 picks any two free ports
	Join     []string
	Slots    int
	Labels   map[string]string
	Version  string
	Programs string // cache directory for other gorun binaries; if set, the host accepts their jobs
	Runtime  string // directory in which to record this daemon's address; "" for none

	// Past returns the event log of a job that has ended, if this host has it. It may be nil.
	Past func(job string) []byte
	// Runs returns a run recorded on this host or, if job is "", a list of runs of at most room bytes. It may be
	// nil.
	Runs func(job string, room int) []byte
	// Stored answers a query about the detached jobs on this host's disk. It may be nil.
	Stored func(query []byte) []byte `json:"-"`

	Cores       int
	MemoryBytes uint64
	GPUs        []string

	// Lookup resolves a host name. If it is nil, the system resolver is used.
	Lookup func(ctx context.Context, host string) ([]string, error)

	Child      []string      // command for job agents; nil for this executable with agent --job
	ReadyBound time.Duration // time for a job agent to become ready; 0 for 30 s
	Grace      time.Duration // time for a job agent to exit when asked to; 0 for 5 s
	LeaveBound time.Duration // time for ranks to move off a host that is shutting down; 0 for 15 s
	Log        func(string)  // prints a line for the user; nil discards it
	Warn       func(string)  // prints a warning; nil uses Log
	Gossip     io.Writer     // receives the gossip library's log; nil discards it
}

const (
	defaultReady = 30 * time.Second // a busy host can take more than 10 s
	defaultGrace = 5 * time.Second
	// patience is the number of gossip probe intervals for which a host may be silent. With this value, a host is
	// declared dead 1.4 to 2 s after its last message, so it survives a one-second pause.
	patience    = 6
	rejoinEvery = 5 * time.Second
	rejoinHosts = 3 // lost hosts to retry per round
	listenTries = 64
	groupName   = "gorun cluster"
)

// A Daemon offers one host's slots to the cluster.
type Daemon struct {
	o         Options
	creds     credentials
	gorun     string // binary that job agents run; may be replaced on disk at any time
	control   net.Listener
	hosts     *membership.Membership
	gate      gate.Gate
	throttled throttledLog
	ledger    ledger
	claims    *claims
	changed   chan struct{} // signaled when the host's gossiped state, such as its free slots, changes
	kill      chan struct{} // closed to kill job agents without a grace period

	mu       sync.Mutex
	view     *view
	free     int
	jobs     int
	drained  bool // the host accepts no new job agents
	children map[*child]bool
	killed   bool
	idle     *sync.Cond // uses mu; signaled when a job agent exits or a wait times out
}

// Listen opens the daemon's ports. The caller must then call Serve.
func Listen(o Options) (*Daemon, error) {
	if err := o.check(); err != nil {
		return nil, err
	}
	path, err := os.Executable()
	if err != nil {
		return nil, err
	}
	if o.Child == nil {
		o.Child = []string{path, "agent", "--job"}
	}
	if o.Log == nil {
		o.Log = func(string) {}
	}
	if o.Warn == nil {
		o.Warn = o.Log
	}
	if o.Lookup == nil {
		o.Lookup = net.DefaultResolver.LookupHost
	}
	o.ReadyBound, o.Grace, o.LeaveBound = cmp.Or(o.ReadyBound, defaultReady), cmp.Or(o.Grace, defaultGrace), cmp.Or(o.LeaveBound, defaultLeave)
	d := &Daemon{
		o: o, creds: newCredentials(o.Key), gorun: path, view: newView(), free: o.Slots, children: map[*child]bool{},
		gate:    gate.Gate{Strangers: maxUnauthenticated, Members: maxMembers},
		changed: make(chan struct{}, 1), kill: make(chan struct{}),
	}
	d.idle = sync.NewCond(&d.mu)
	d.inherit()
	if err := d.listen(); err != nil {
		d.claims.close()
		return nil, err
	}
	return d, nil
}

// Check validates the options. Bind may still be empty.
func (o Options) Check() error {
	if o.Bind == "" {
		o.Bind = "127.0.0.1"
	}
	return o.check()
}

func (o *Options) check() error {
	if err := checkName(o.Name); err != nil {
		return err
	}
	for k, v := range o.Labels {
		if err := checkLabel(k, v); err != nil {
			return usage("label %q: %v", k+"="+v, err)
		}
	}
	for _, addr := range o.Join {
		if _, _, err := splitAddr(addr); err != nil {
			return err
		}
	}
	switch {
	case o.Slots < 1 || o.Slots > maxSlots:
		return usage("--slots %d: want 1 to %d", o.Slots, maxSlots)
	case net.ParseIP(o.Bind) == nil:
		return usage("--bind %s: want an IP address of this host", o.Bind)
	case o.Port < 0 || o.Port > 65534:
		return usage("--port %d: want 1 to 65534, or 0 for any", o.Port)
	}
	_, err := o.offer(1).widest().encode()
	return err
}

// offer returns what the daemon advertises to the cluster at startup: its control port, hardware, labels and slots,
// all of them free.
func (o *Options) offer(port int) offer {
	return offer{
		Port: port, Slots: o.Slots, Free: o.Slots, Cores: o.Cores, Memory: o.MemoryBytes >> 20,
		GPUs: countGPUs(o.GPUs), Labels: o.Labels, Version: cut(plain(o.Version), maxName), Any: o.Programs != "",
	}
}

// Addr returns the gossip address that other daemons join.
func (d *Daemon) Addr() string { return d.hosts.Addr() }

// controlAddr returns the address at which local clients reach the daemon.
func (d *Daemon) controlAddr() string {
	host, _, _ := net.SplitHostPort(d.Addr()) // always a valid address
	return net.JoinHostPort(host, strconv.Itoa(tcpPort(d.control.Addr())))
}

// Serve joins the cluster and handles requests until ctx is done. It then stops its job agents and leaves the
// cluster gracefully. It returns an error if the host cannot join, because the key differs or its name is taken,
// and if the host's address changes.
func (d *Daemon) Serve(ctx context.Context) (err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var busy sync.WaitGroup
	defer func() {
		cancel(err)
		_ = d.control.Close() // stop accepting requests
		if left := d.drain(); left > 0 && err == nil {
			err = fmt.Errorf("%w: %s can't be killed, blocked in the kernel", ErrChild, words.Plural(left, "job agent"))
		}
		busy.Wait()
		_ = d.hosts.Close() // there is no caller left to report an error to
		d.claims.close()
	}()
	for _, c := range d.inherited() {
		busy.Go(func() { d.superviseInherited(ctx, c) })
	}
	busy.Go(func() { d.accept(ctx) })
	busy.Go(func() { d.advertise(ctx) })
	busy.Go(func() { d.serveBeacon(ctx) })
	broken := make(chan error, 2)
	busy.Go(func() {
		own, _ := netip.ParseAddrPort(d.Addr()) // always a valid address
		if err := watchAddress(ctx, own.Addr(), assignedAddresses); err != nil {
			broken <- err
		}
	})
	busy.Go(func() {
		if err := d.keepJoined(ctx); err != nil {
			broken <- err
		}
	})
	for {
		select {
		case s, ok := <-d.hosts.Sightings():
			if ok {
				d.mu.Lock()
				line := d.view.see(s)
				d.mu.Unlock()
				if line != "" {
					d.o.Log(line)
				}
			}
		case err := <-d.hosts.Conflict():
			return fmt.Errorf("%w, with --name", err)
		case err := <-broken:
			return err
		case <-ctx.Done():
			return nil
		}
	}
}

// Kill makes Serve kill job agents immediately, without a grace period.
func (d *Daemon) Kill() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.killed {
		d.killed = true
		close(d.kill)
	}
}

// announce logs that this host has joined the cluster, and records the daemon's address for local commands.
func (d *Daemon) announce() (withdraw func()) {
	withdraw = func() {}
	if d.o.Runtime != "" {
		remove, err := writeDaemonFile(d.o.Runtime, daemonFile{Name: d.o.Name, Control: d.controlAddr(), PID: os.Getpid()})
		if err != nil {
			d.o.Warn(fmt.Sprintf("%v: gorun hosts finds this agent only with --join %s", err, d.Addr()))
		} else {
			withdraw = remove
		}
	}
	d.o.Log(fmt.Sprintf("agent %s offers %s at %s; other hosts join with gorun agent --join %s", d.o.Name, words.Plural(d.o.Slots, "slot"), d.Addr(), d.Addr()))
	return withdraw
}

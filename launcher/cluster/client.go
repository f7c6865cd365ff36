package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/net/address"
	"github.com/gorun-ml/gorun/internal/net/keepalive"
	"github.com/gorun-ml/gorun/internal/net/transfer"
	"github.com/gorun-ml/gorun/internal/sys/checksum"
)

// Caller describes the gorun process that connects to a cluster with [Find]: its version, its binary, and where it
// looks for local daemons.
type Caller struct {
	Runtime string // directory in which the local daemon records its address
	Version string // gorun version, for display
	Binary  string // path of the gorun binary; "" for the running executable
}

// A Client holds the list of a cluster's hosts and sends requests to their daemons.
type Client struct {
	creds  credentials
	caller Caller
	gorun  string // path of the gorun binary, which is uploaded to hosts that lack it
	hosts  []HostInfo
	self   string // the host that Find queried
}

const (
	dialBound   = 3 * time.Second // timeout for connecting to and authenticating a daemon
	statusBound = 3 * time.Second // timeout for a response
)

// Find fetches the list of hosts from the first daemon that responds. It tries the addresses in join (HOST or
// HOST:PORT), or the local daemons if join is empty.
func Find(ctx context.Context, join []string, key Key, caller Caller) (*Client, error) {
	c := &Client{creds: newCredentials(key), caller: caller}
	if c.caller.Binary == "" {
		path, err := os.Executable()
		if err != nil {
			return nil, err
		}
		c.caller.Binary = path
	}
	c.gorun = c.caller.Binary
	if len(join) == 0 {
		if err := c.findHere(ctx, key); err != nil {
			return nil, err
		}
		return c, nil
	}
	var errs []error
	for _, addr := range join {
		t, err := dial(ctx, addr, c.creds)
		if err == nil {
			err = c.ask(ctx, t)
		}
		if err == nil {
			return c, nil
		}
		errs = append(errs, err)
	}
	return nil, oneOf(errs)
}

// findHere fetches the cluster's host list into c from the first daemon on this host that responds.
func (c *Client) findHere(ctx context.Context, key Key) error {
	here, err := readDaemonFiles(c.caller.Runtime)
	if len(here) == 0 {
		if addr := sharedDaemon(key); addr != "" {
			here, err = []daemonFile{{Control: addr}}, nil
		}
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNobody, err)
	}
	if len(here) == 0 {
		return fmt.Errorf("%w on this host: start one with gorun agent, or name a host that has one with --join", ErrNobody)
	}
	var errs []error
	for _, t := range here {
		conn, err := dialControl(ctx, t.Control, c.creds)
		if err == nil {
			err = c.ask(ctx, conn)
		}
		if err == nil {
			return nil
		}
		errs = append(errs, err)
	}
	return oneOf(errs)
}

// oneOf picks which of several failed connection attempts to report. It prefers ErrKey, which trying another host
// cannot fix.
func oneOf(errs []error) error {
	for _, err := range errs {
		if errors.Is(err, ErrKey) {
			return err
		}
	}
	return errs[0]
}

// dial connects to the control port of the daemon that gossips at addr.
func dial(ctx context.Context, addr string, creds credentials) (*tls.Conn, error) {
	host, port, err := splitAddr(addr)
	if err != nil {
		return nil, err
	}
	bounded, cancel := context.WithTimeout(ctx, dialBound)
	defer cancel()
	host = address.Seen(bounded, host, net.DefaultResolver.LookupNetIP, address.Outward)
	order := strconv.Itoa(port + 1)
	c, err := dialNamed(ctx, net.JoinHostPort(host, order), net.JoinHostPort(host, strconv.Itoa(port)), creds)
	if err != nil && address.Stays(host) { // the local daemon may listen only on its external address
		if own := address.Outward(); own.IsValid() {
			if there, missing := dialControl(ctx, net.JoinHostPort(own.String(), order), creds); missing == nil {
				return there, nil
			}
		}
	}
	return c, err
}

func dialControl(ctx context.Context, addr string, creds credentials) (*tls.Conn, error) {
	return dialNamed(ctx, addr, addr, creds)
}

// dialNamed opens an authenticated TLS connection to a daemon's control port. It dials the first address. The
// second one, addr, is the address that users know, and only appears in error messages.
func dialNamed(ctx context.Context, at, addr string, creds credentials) (*tls.Conn, error) {
	bounded, cancel := context.WithTimeout(ctx, dialBound)
	defer cancel()
	c, err := new(net.Dialer).DialContext(bounded, "tcp", at)
	if err == nil {
		keepalive.Set(c, keepalive.Short)
		t := tls.Client(c, creds.client)
		if err = t.HandshakeContext(bounded); err == nil {
			return t, nil
		}
		_ = c.Close() // no data was sent
	}
	switch {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case errors.Is(err, ErrKey):
		return nil, fmt.Errorf("agent at %s: %w: copy the key file from that host", addr, err)
	case errors.Is(err, syscall.ECONNREFUSED):
		return nil, fmt.Errorf("%w at %s: start one there with gorun agent, or name another with --join", ErrNobody, addr)
	}
	return nil, fmt.Errorf("%w at %s (%w): start one there with gorun agent, or name another with --join", ErrNobody, addr, err)
}

// ask fetches the daemon's host list into c, and closes the connection.
func (c *Client) ask(ctx context.Context, t *tls.Conn) error {
	s, err := query(ctx, t)
	if err == nil {
		c.hosts, c.self = s.Hosts, s.Self
	}
	return err
}

// exchange sends one request to a daemon, reads the response and closes the connection. took is the round-trip
// time.
func exchange(ctx context.Context, t *tls.Conn, r request) (a response, took time.Duration, err error) {
	return exchangeWithin(ctx, t, r, statusBound)
}

func exchangeWithin(ctx context.Context, t *tls.Conn, r request, bound time.Duration) (a response, took time.Duration, err error) {
	defer func() { _ = t.Close() }() // the exchange is over
	stop := context.AfterFunc(ctx, func() { _ = t.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	_ = t.SetDeadline(time.Now().Add(bound))
	asked := time.Now()
	if err = writeFrame(t, r); err == nil {
		a, err = readFrame[response](t)
	}
	took = time.Since(asked)
	switch {
	case ctx.Err() != nil:
		return a, took, context.Cause(ctx)
	case err != nil:
		return a, took, fmt.Errorf("%w at %s (%w)", ErrNobody, t.RemoteAddr(), alert(err))
	case a.Refused != nil:
		return a, took, a.Refused.err()
	}
	return a, took, nil
}

// reach connects to the daemon of the named host.
func (c *Client) reach(ctx context.Context, host string) (*tls.Conn, error) {
	i := slices.IndexFunc(c.hosts, func(h HostInfo) bool { return h.Name == host })
	if i < 0 {
		return nil, c.unknown(host)
	}
	return c.connect(ctx, c.hosts[i])
}

// call sends one request to the daemon of the named host.
func (c *Client) call(ctx context.Context, host string, r request) (response, error) {
	t, err := c.reach(ctx, host)
	if err != nil {
		return response{}, err
	}
	a, _, err := exchange(ctx, t, r)
	return a, err
}

// query requests a daemon's status and closes the connection.
func query(ctx context.Context, t *tls.Conn) (*status, error) {
	a, took, err := exchange(ctx, t, request{Status: true})
	switch {
	case err != nil:
		return nil, err
	case a.Status == nil:
		return nil, fmt.Errorf("%w at %s: unexpected response type", ErrNobody, t.RemoteAddr())
	}
	for i := range a.Status.Hosts {
		if a.Status.Hosts[i].Name == a.Status.Self {
			a.Status.Hosts[i].RTT = took
		}
	}
	return a.Status, nil
}

// Refresh updates the free slots of every host that has slots in use by querying the host directly, because gossip
// lags behind jobs that have just ended. Hosts that don't respond keep their previous values.
func (c *Client) Refresh(ctx context.Context) {
	var all sync.WaitGroup
	for i := range c.hosts {
		h := &c.hosts[i] // owned by one goroutine until all are done
		if h.Free == h.Slots {
			continue
		}
		all.Go(func() {
			ip, _, err := net.SplitHostPort(h.Addr)
			if err != nil {
				return
			}
			t, err := dialControl(ctx, net.JoinHostPort(ip, strconv.Itoa(h.ControlPort)), c.creds)
			if err != nil {
				return
			}
			s, err := query(ctx, t)
			if err != nil {
				return
			}
			for _, own := range s.Hosts {
				if own.Name == s.Self && own.Name == h.Name {
					h.Free, h.Jobs = own.Free, own.Jobs
				}
			}
		})
	}
	all.Wait()
}

// alert converts a TLS alert from the daemon to ErrKey. The daemon's rejection of the key arrives only after the
// client has finished its side of the handshake.
func alert(err error) error {
	var op *net.OpError
	if errors.As(err, &op) && op.Op == "remote error" {
		return fmt.Errorf("%w: rejected by the agent: %w", ErrKey, err)
	}
	return err
}

// Suits reports whether h can run jobs of this gorun version, because it has the same version or accepts any.
func (c *Client) Suits(h HostInfo) bool {
	return h.AnyVersion || h.Version == cut(plain(c.caller.Version), maxName)
}

// Hosts returns all hosts, sorted by name, as of the call to Find.
func (c *Client) Hosts() []HostInfo { return slices.Clone(c.hosts) }

// Start asks a host's daemon to start a job agent with the given configuration and number of slots. It returns once
// the job agent is ready.
func (c *Client) Start(ctx context.Context, host string, slots int, config []byte) (*Agent, error) {
	return c.start(ctx, host, startRequest{Slots: slots, Letter: config})
}

// StartLasting starts a job agent on a host, as [Client.Start] does, but the agent can be detached with
// [Agent.Leave] so that it outlives this client. A job agent with 0 slots is a coordinator replica.
func (c *Client) StartLasting(ctx context.Context, host string, slots int, config []byte) (*Agent, error) {
	return c.start(ctx, host, startRequest{Slots: slots, Letter: config, Lasting: true})
}

// unknown returns the error for a host that is not in the cluster.
func (c *Client) unknown(host string) error {
	var names []string
	for _, h := range c.hosts {
		names = append(names, h.Name)
	}
	return usage("no host %s in the cluster: its hosts are %s", host, strings.Join(names, ", "))
}

// askStart sends a start request on t and reads the response.
func askStart(t *tls.Conn, r startRequest) (a response, err error) {
	if err := writeFrame(t, request{Start: &r}); err != nil {
		return a, err
	}
	return readFrame[response](t)
}

func (c *Client) start(ctx context.Context, host string, r startRequest) (*Agent, error) {
	i := slices.IndexFunc(c.hosts, func(h HostInfo) bool { return h.Name == host })
	if i < 0 {
		return nil, c.unknown(host)
	}
	ip, _, err := net.SplitHostPort(c.hosts[i].Addr)
	if err != nil {
		return nil, fmt.Errorf("%w: host %s at %q: %w", ErrLost, host, c.hosts[i].Addr, err)
	}
	sum, err := checksum.Program(c.gorun)
	if err != nil {
		return nil, err
	}
	t, err := dialControl(ctx, net.JoinHostPort(ip, strconv.Itoa(c.hosts[i].ControlPort)), c.creds)
	if err != nil {
		return nil, fmt.Errorf("host %s: %w", host, err)
	}
	keepalive.Set(t, keepalive.Long)
	ctx, watchdog := transfer.NewWatchdog(ctx, transfer.StallTimeout, fmt.Errorf("host %s: %w: %w", host, ErrLost, transfer.ErrStalled))
	defer watchdog.Stop()
	stop := context.AfterFunc(ctx, func() { _ = t.SetDeadline(time.Unix(1, 0)) })
	r.Digest, r.Version, r.Platform = sum, c.caller.Version, platform()
	a, err := askStart(t, r)
	if err == nil && a.Bring {
		if err = c.send(ctx, t, host, sum, watchdog); err == nil {
			a, err = askStart(t, r)
		}
	}
	if !stop() && err == nil { // ctx was canceled just now
		err = context.Cause(ctx)
	}
	switch {
	case ctx.Err() != nil:
		err = context.Cause(ctx)
	case err != nil:
		err = fmt.Errorf("host %s: %w: %w", host, ErrLost, alert(err))
	case a.Refused != nil:
		err = a.Refused.err()
	case a.Ended != nil:
		err = fmt.Errorf("host %s: %w: its agent is being stopped", host, ErrLost)
	case !a.Started:
		err = fmt.Errorf("host %s: %w: unexpected response type", host, ErrLost)
	}
	if err != nil {
		_ = t.Close() // also stops the job agent, if one was started
		return nil, err
	}
	agent := &Agent{host: host, conn: t, over: make(chan struct{})}
	go agent.listen()
	return agent, nil
}

package control

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/gorun-ml/gorun/internal/net/retry"
)

// A client whose broker doesn't answer probes the broker's port, to tell death from silence:
//
//	connection refused      the launcher has exited       give up within goneAfter
//	no response             an outage, or a crashed host  wait for Env.HostTimeout first
//	accepted, then nothing  the host is paused            wait for maxPause first
//
// It waits because its rank may hold the only copy of some state. Waiting cannot cause split brain: a paused launcher
// starts no ranks, a running one allows for Env.HostTimeout before it starts over, and with several coordinator
// replicas the lease still expires.

// DefaultHostTimeout is how long a job waits for a silent host, unless the user chooses otherwise.
const DefaultHostTimeout = time.Minute

const (
	probeEvery   = 2 * time.Second // delay between probes of unresponsive brokers
	maxPause     = time.Hour       // total time for which a pause is tolerated
	hangUpWithin = time.Second     // time for a running broker to reject invalidHandshake
)

// ConnectionTimeout returns the timeout with which a TCP connection outlives an outage of the given length. TCP doubles
// its delay between retransmissions, so it may notice the end of an outage only after as much time again.
func ConnectionTimeout(outage time.Duration) time.Duration { return 2 * outage }

// invalidHandshake is data that is not a valid TLS handshake. A running broker closes the connection when it reads
// it, whereas a paused broker does not react.
const invalidHandshake = "\r\n\r\n\r\n"

// A brokerState is the result of a probe. Among several brokers, the greatest state counts.
type brokerState uint8

const (
	brokerRuns brokerState = iota // the client is about to reconnect, or a leader is being elected
	brokerExited
	brokerUnreachable
	brokerPaused
)

// tolerateSilence restarts the client's timeouts for as long as its brokers are silent, but not known to be dead. It
// runs until the client shuts down.
func (c *Client) tolerateSilence(probe func(ctx context.Context, brokers string) brokerState) {
	var paused, silent time.Duration
	for began := time.Now(); retry.Sleep(c.link.life, probeEvery) == nil; began = time.Now() {
		if age, _ := c.lease.age(); c.link.current().Err() == nil && age < probeEvery || c.paused.Load() {
			paused, silent = 0, 0
			continue
		}
		state := probe(c.link.life, c.env.Broker)
		took := min(time.Since(began), goneAfter/2) // more means that this process was suspended
		if state == brokerPaused {
			paused += took
		} else {
			silent += took
		}
		if state == brokerPaused && paused <= maxPause || state != brokerPaused && state != brokerExited && silent <= c.env.HostTimeout {
			c.extensions.Add(1)
			c.link.extend(c.nc)
		}
	}
}

// giveUpIfRefused skips the wait of goneAfter in a rank that saves when it loses its launcher. Its checkpoint should
// exist before anyone resumes the job.
func (c *Client) giveUpIfRefused(nc *nats.Conn, err error) {
	if c.env.Emergency && !strings.Contains(c.env.Broker, ",") && errors.Is(err, syscall.ECONNREFUSED) {
		c.link.end(fmt.Errorf("%w: %w", ErrLost, err))
		nc.Close()
	}
}

// watchExtensions returns a function that reports whether tolerateSilence has extended the client's timeouts since
// the function's last call.
func (c *Client) watchExtensions() (extended func() bool) {
	seen := c.extensions.Load()
	return func() bool {
		before := seen
		seen = c.extensions.Load()
		return seen != before
	}
}

// probeBrokers probes a comma-separated list of brokers concurrently.
func probeBrokers(ctx context.Context, brokers string) brokerState {
	addresses := strings.Split(brokers, ",")
	states := make([]brokerState, len(addresses))
	var probes sync.WaitGroup
	for i, address := range addresses {
		probes.Go(func() { states[i] = probeBroker(ctx, address, dialTimeout(brokers)) })
	}
	probes.Wait()
	return slices.Max(states)
}

func probeBroker(ctx context.Context, address string, timeout time.Duration) brokerState {
	conn, err := (&net.Dialer{Timeout: timeout}).DialContext(ctx, "tcp", address)
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return brokerExited
	case err != nil:
		return brokerUnreachable
	}
	defer func() { _ = conn.Close() }() // the connection carries no data
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	_ = conn.SetDeadline(time.Now().Add(hangUpWithin)) // TCP supports deadlines
	if _, err = conn.Write([]byte(invalidHandshake)); err == nil {
		_, err = conn.Read(make([]byte, 1))
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return brokerPaused
	}
	return brokerRuns
}

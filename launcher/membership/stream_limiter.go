//go:build !train

package membership

import (
	"errors"
	"fmt"
	"log"
	"net"
	"slices"
	"sync"

	"github.com/hashicorp/memberlist"
)

const (
	maxStreams     = 128      // concurrent inbound streams; memberlist serves no more exchanges than this
	maxStreamBytes = 2 << 20  // bytes per stream; enough for the state of 2,000 hosts
	maxTotalBytes  = 16 << 20 // bytes across all streams
	portTries      = 10
)

var errTooMuch = fmt.Errorf("more than %d MiB from one host, or the largest stream while the total limit was exceeded", maxStreamBytes>>20)

// streamLimiter wraps memberlist's transport and limits inbound TCP data. memberlist reads up to 20 MiB from each
// of any number of streams before it checks the sender's key, whereas a legitimate peer sends a few KiB within
// milliseconds. If there are too many streams, the limiter closes the oldest. If their total size is too large, it
// closes the largest. memberlist itself enforces a timeout on each stream.
type streamLimiter struct {
	*memberlist.NetTransport
	streams chan net.Conn
	over    chan struct{}
	passing sync.WaitGroup

	mu   sync.Mutex
	open []*inboundStream // oldest first
	held int
}

// openStreamLimiter listens on UDP and TCP, on the same port.
func openStreamLimiter(bind string, port int, logger *log.Logger) (d *streamLimiter, err error) {
	d = &streamLimiter{streams: make(chan net.Conn), over: make(chan struct{})}
	for range portTries { // a port that is free for TCP may be taken for UDP
		d.NetTransport, err = memberlist.NewNetTransport(&memberlist.NetTransportConfig{BindAddrs: []string{bind}, BindPort: port, Logger: logger})
		if err == nil || port != 0 {
			break
		}
	}
	if err != nil {
		return nil, err
	}
	d.passing.Go(d.pass)
	return d, nil
}

// pass forwards inbound streams to memberlist until shutdown.
func (d *streamLimiter) pass() {
	for {
		select {
		case c := <-d.NetTransport.StreamCh():
			v := d.enter(c)
			select {
			case d.streams <- v:
			case <-d.over:
				_ = v.Close() // no data was sent
			}
		case <-d.over:
			return
		}
	}
}

// StreamCh returns the channel of inbound streams, whose bytes are counted.
func (d *streamLimiter) StreamCh() <-chan net.Conn { return d.streams }

// Shutdown closes the ports and all remaining streams.
func (d *streamLimiter) Shutdown() error {
	err := d.NetTransport.Shutdown() // streams that were already accepted are still forwarded
	close(d.over)
	d.passing.Wait()
	d.mu.Lock()
	left := slices.Clone(d.open)
	d.mu.Unlock()
	for _, v := range left {
		_ = v.Close() // memberlist sees a read error
	}
	return err
}

// An inboundStream is a TCP stream from a peer that may be unauthenticated.
type inboundStream struct {
	net.Conn
	streams *streamLimiter
	sent    int // bytes received; guarded by the limiter's mu
}

func (d *streamLimiter) enter(c net.Conn) *inboundStream {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.open) == maxStreams {
		d.end(d.open[0])
	}
	v := &inboundStream{Conn: c, streams: d}
	d.open = append(d.open, v)
	return v
}

// end closes a stream and stops counting its bytes. It is idempotent. The caller must hold d.mu.
func (d *streamLimiter) end(v *inboundStream) {
	if i := slices.Index(d.open, v); i >= 0 {
		d.open = slices.Delete(d.open, i, i+1)
		d.held -= v.sent
		_ = v.Conn.Close() // the reader sees an error
	}
}

// Read reads from the stream, and closes it if it exceeds the limits.
func (v *inboundStream) Read(p []byte) (int, error) {
	n, err := v.Conn.Read(p)
	d := v.streams
	d.mu.Lock()
	defer d.mu.Unlock()
	if !slices.Contains(d.open, v) {
		return 0, net.ErrClosed
	}
	v.sent += n
	d.held += n
	if v.sent > maxStreamBytes {
		d.end(v)
		return 0, errTooMuch
	}
	for d.held > maxTotalBytes {
		most := slices.MaxFunc(d.open, func(a, b *inboundStream) int { return a.sent - b.sent })
		d.end(most)
		if most == v {
			return 0, errTooMuch
		}
	}
	return n, err
}

// Close closes the stream.
func (v *inboundStream) Close() error {
	v.streams.mu.Lock()
	defer v.streams.mu.Unlock()
	v.streams.end(v)
	return nil
}

var _ memberlist.NodeAwareTransport = (*streamLimiter)(nil)

// create creates a memberlist behind a streamLimiter that listens on c's bind address.
func create(c *memberlist.Config) (*memberlist.Memberlist, error) {
	d, err := openStreamLimiter(c.BindAddr, c.BindPort, c.Logger)
	if err != nil {
		return nil, err
	}
	c.Transport, c.BindPort, c.AdvertisePort = d, d.GetAutoBindPort(), d.GetAutoBindPort()
	list, err := memberlist.Create(c)
	if err != nil {
		return nil, errors.Join(err, d.Shutdown())
	}
	return list, nil
}

package server

import (
	"context"
	"net"
	"sync"

	"google.golang.org/grpc/stats"
)

// intake counts incoming gRPC data toward the server's limit on request memory. The gRPC library reads a whole
// message before it calls any handler, so intake counts bytes as they are read from each connection, and cuts off a
// connection that exceeds the limit.
type intake struct {
	net.Listener
	bodies *bodies
	ended  func(err error) // called with the result of each request
	packed inflater
	conns  sync.Map // client address → *inbound
}

// Accept returns the next connection, wrapped so that its incoming bytes are counted.
func (i *intake) Accept() (net.Conn, error) {
	c, err := i.Listener.Accept()
	if err != nil {
		return nil, err
	}
	in := &inbound{Conn: c, from: i}
	i.conns.Store(c.RemoteAddr().String(), in)
	return in, nil
}

// inbound is a gRPC connection that counts the bytes received for unfinished requests toward the server's limit on
// request memory.
type inbound struct {
	net.Conn
	from *intake

	mu     sync.Mutex
	held   int64
	busy   int // requests in progress
	closed bool
}

// Read reads from the connection. It fails if the memory limit is exceeded.
func (c *inbound) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return n, err
	}
	c.held += int64(n)
	if c.from.bodies.held.Add(int64(n)) > c.from.bodies.most {
		return 0, errBodies
	}
	return n, err
}

// Close closes the connection and releases the bytes counted for it.
func (c *inbound) Close() error {
	c.from.conns.CompareAndDelete(c.RemoteAddr().String(), c)
	c.mu.Lock()
	c.release(c.held)
	c.closed = true
	c.mu.Unlock()
	return c.Conn.Close()
}

// release subtracts up to n bytes from the request memory counted for this connection and for the server. c.mu must
// be held.
func (c *inbound) release(n int64) {
	n = min(n, c.held)
	c.held -= n
	c.from.bodies.held.Add(-n)
}

// A message records the bytes received for one gRPC request, so that they can be released from the server's memory
// count when the request ends.
type message struct {
	on       *inbound
	bytes    int64
	expanded *inflated // nil unless the message was compressed
}

type (
	inboundKey struct{}
	messageKey struct{}
)

// TagConn stores the inbound connection in the context.
func (i *intake) TagConn(ctx context.Context, info *stats.ConnTagInfo) context.Context {
	c, _ := i.conns.Load(info.RemoteAddr.String())
	return context.WithValue(ctx, inboundKey{}, c)
}

// HandleConn does nothing, because inbound.Close does the cleanup.
func (*intake) HandleConn(context.Context, stats.ConnStats) {}

// TagRPC starts counting the bytes of a request.
func (*intake) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context {
	c, ok := ctx.Value(inboundKey{}).(*inbound)
	if !ok {
		return ctx
	}
	return context.WithValue(ctx, messageKey{}, &message{on: c})
}

// rpcConn returns the connection on which a gRPC request arrived, or nil if it is unknown.
func rpcConn(ctx context.Context) *clientConn {
	m, ok := ctx.Value(messageKey{}).(*message)
	if !ok {
		return nil
	}
	return clientConnOf(m.on.Conn)
}

// decompressionError returns the error, if any, from decompressing the request's message.
func decompressionError(ctx context.Context) error {
	if m, ok := ctx.Value(messageKey{}).(*message); ok && m.expanded != nil {
		return m.expanded.err
	}
	return nil
}

// frames is an upper bound, in bytes, on a gRPC request's framing overhead beyond its header and message. Adding it
// ensures that a finished request releases at least as much counted memory as was received for it.
const frames = 64

// HandleRPC implements gRPC's stats.Handler. When a request ends, it releases the request's bytes from the server's
// memory count. When the connection has no requests left, it releases all remaining bytes, which covers pings and
// frames of any size.
func (i *intake) HandleRPC(ctx context.Context, s stats.RPCStats) {
	m, ok := ctx.Value(messageKey{}).(*message)
	if !ok {
		return
	}
	switch s := s.(type) {
	case *stats.InHeader:
		m.bytes += frames + int64(s.WireLength)
	case *stats.InPayload:
		m.bytes += int64(s.WireLength) + int64(s.WireLength)>>9
		if all := i.packed.take(s.Payload); all != nil {
			if m.expanded != nil { // an earlier message of the same stream
				all.bytes += m.expanded.bytes
			}
			m.expanded = all
		}
	case *stats.Begin:
		m.on.mu.Lock()
		m.on.busy++
		m.on.mu.Unlock()
	case *stats.End:
		i.ended(s.Error)
		if m.expanded != nil {
			i.bodies.held.Add(-m.expanded.bytes)
		}
		m.on.mu.Lock()
		m.on.busy--
		if m.on.busy == 0 {
			m.bytes = m.on.held
		}
		m.on.release(m.bytes)
		m.on.mu.Unlock()
	}
}

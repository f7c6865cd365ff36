package server

import (
	"context"
	"net"
	"sync"

	"google.golang.org/grpc/stats"
)

// intake has what clients send over gRPC count among the bodies that are under way. The library
// reads messages whole before anybody is asked, so it is counted where it comes in, by connection,
// and a connection on which more comes than there is room for is cut off.
type intake struct {
	net.Listener
	bodies *bodies
	ended  func(err error) // is told how each request ended
	packed parcels
	conns  sync.Map // *inbound by the client's address
}

// Accept counts what the connection brings.
func (i *intake) Accept() (net.Conn, error) {
	c, err := i.Listener.Accept()
	if err != nil {
		return nil, err
	}
	in := &inbound{Conn: c, from: i}
	i.conns.Store(c.RemoteAddr().String(), in)
	return in, nil
}

// inbound is a connection, and what it has brought for requests that have not ended.
type inbound struct {
	net.Conn
	from *intake

	mu     sync.Mutex
	held   int64
	busy   int // requests
	closed bool
}

// Read fails where there is no room.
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

// Close forgets what the connection has brought.
func (c *inbound) Close() error {
	c.from.conns.CompareAndDelete(c.RemoteAddr().String(), c)
	c.mu.Lock()
	c.release(c.held)
	c.closed = true
	c.mu.Unlock()
	return c.Conn.Close()
}

// release is called with the connection locked.
func (c *inbound) release(n int64) {
	n = min(n, c.held)
	c.held -= n
	c.from.bodies.held.Add(-n)
}

// message is what a request was on the wire.
type message struct {
	on     *inbound
	bytes  int64
	parcel *parcel // what it became; nil if it was not packed
}

type (
	inboundKey struct{}
	messageKey struct{}
)

// TagConn finds the connection.
func (i *intake) TagConn(ctx context.Context, info *stats.ConnTagInfo) context.Context {
	c, _ := i.conns.Load(info.RemoteAddr.String())
	return context.WithValue(ctx, inboundKey{}, c)
}

// HandleConn has nothing to do: connections are closed.
func (*intake) HandleConn(context.Context, stats.ConnStats) {}

// TagRPC begins to count a request.
func (*intake) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context {
	c, ok := ctx.Value(inboundKey{}).(*inbound)
	if !ok {
		return ctx
	}
	return context.WithValue(ctx, messageKey{}, &message{on: c})
}

// caller is whose connection a request has come on; nil if that is not known.
func caller(ctx context.Context) *guest {
	m, ok := ctx.Value(messageKey{}).(*message)
	if !ok {
		return nil
	}
	return guestOf(m.on.Conn)
}

// unpackable says why a request's message could not be unpacked, or nil.
func unpackable(ctx context.Context) error {
	if m, ok := ctx.Value(messageKey{}).(*message); ok && m.parcel != nil {
		return m.parcel.err
	}
	return nil
}

// frames is at least what a request has on the wire beside its header and its message: so it is
// never less that is given back than came.
const frames = 64

// HandleRPC gives back what a request has brought when it has ended. When none is left there is
// nothing, whatever else came: pings, and frames of any size.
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
			if m.parcel != nil { // of a stream
				all.bytes += m.parcel.bytes
			}
			m.parcel = all
		}
	case *stats.Begin:
		m.on.mu.Lock()
		m.on.busy++
		m.on.mu.Unlock()
	case *stats.End:
		i.ended(s.Error)
		if m.parcel != nil {
			i.bodies.held.Add(-m.parcel.bytes)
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

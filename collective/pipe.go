package collective

import (
	"errors"
	"fmt"
	"runtime"
	"sync"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/topology"
)

// A Pipe is a point-to-point FIFO channel that sends to one rank and receives from one rank, on its own
// connections. Pipeline parallelism uses two: one for activations, and one in the opposite direction for gradients.
//
// A Pipe is not safe for concurrent use. Like a failed collective, a failed transfer closes the mesh.
type Pipe struct {
	core    *core
	name    string
	used    uint64 // bit set that holds the pipe's transport lane
	out, in pipeEnd

	queue  chan kernels.Vector // copies of messages waiting to be sent
	free   chan []byte         // buffers of sent messages, for reuse
	made   int                 // number of buffers allocated, at most cap(free)
	unsent sync.WaitGroup
	sender sync.WaitGroup
	closed bool
}

// pipeEnd is the state of the sending or the receiving side of a Pipe.
type pipeEnd struct {
	kind   kind
	peer   int // mesh rank
	conn   transport.Conn
	seq    uint32
	record *record
}

// Pipe creates a pipe. The arguments to and from are the destination rank and the source rank, and either may be
// [topology.None]. The argument buffers is the number of messages that may wait for the receiver before Send
// blocks. The name labels the messages in errors and in the flight recorder.
//
// All ranks of c must call Pipe, in the same order relative to other calls of Pipe and Sub.
func (c *Comm) Pipe(name string, to, from, buffers int) (*Pipe, error) {
	for _, peer := range []int{to, from} {
		if peer != topology.None && (peer < 0 || peer >= c.Size() || peer == c.rank) {
			return nil, fmt.Errorf("pipe of %s: rank %d has no peer %d: want another rank from 0 to %d", name, c.rank, peer, c.Size()-1)
		}
	}
	c.core.grouping.Lock()
	defer c.core.grouping.Unlock()
	p := &Pipe{core: c.core, name: name, out: pipeEnd{kind: sending}, in: pipeEnd{kind: receiving}}
	group, err := p.connect(c, to, from)
	if err != nil {
		if !errors.Is(err, errNoRoom) {
			err = p.fail(err)
		}
		return nil, fmt.Errorf("pipe of %s: %w", name, err)
	}
	c.core.occupy(p.used)
	for lane, end := range []*pipeEnd{&p.out, &p.in} {
		end.record = c.core.watch.register(&record{key: recordKey{group, uint32(lane)}, alone: true})
	}
	buffers = max(buffers, 1)
	p.queue, p.free = make(chan kernels.Vector, buffers), make(chan []byte, buffers)
	p.sender.Go(p.work)
	return p, nil
}

// connect negotiates a transport lane and opens it to the peers. It returns the pipe's group ID.
func (p *Pipe) connect(c *Comm, to, from int) (group uint64, err error) {
	if err := c.core.failed(); err != nil {
		return 0, err
	}
	at, epoch, err := c.core.agree(c.ranks, 1)
	if err != nil {
		return 0, err
	}
	p.used = laneBits(at.lane, 1)
	for i, end := range []*pipeEnd{&p.out, &p.in} {
		if peer := [...]int{to, from}[i]; peer != topology.None {
			end.peer = c.ranks[peer]
			if end.conn, err = c.core.mesh.Conn(end.peer, at.lane); err != nil {
				return 0, err
			}
		}
	}
	return epoch<<32 | uint64(digest(c.ranks)), nil
}

// Send copies x and sends the copy in the background, so that the transfer overlaps with the caller's computation.
// If the transfer fails, later calls return the error.
func (p *Pipe) Send(x kernels.Vector) error {
	if err := p.check(&p.out, x); err != nil {
		return err
	}
	var room []byte
	if len(p.free) > 0 || p.made == cap(p.free) {
		room = <-p.free
	} else {
		p.made++
	}
	x.Bytes = append(room[:0], x.Bytes...)
	p.unsent.Add(1)
	p.queue <- x
	runtime.Gosched() // let the send start now, even with GOMAXPROCS=1
	return nil
}

// work runs on the pipe's background goroutine and sends the messages that Send has queued.
func (p *Pipe) work() {
	for x := range p.queue {
		_ = p.move(&p.out, x) // the mesh records a failure, and later calls return it
		p.free <- x.Bytes
		p.unsent.Done()
	}
}

// Receive waits for the next message and stores it in x. The message must have the same type and length as x.
func (p *Pipe) Receive(x kernels.Vector) error {
	if err := p.check(&p.in, x); err != nil {
		return err
	}
	return p.wrap(&p.in, x, p.move(&p.in, x))
}

// Flush waits until all queued messages have been sent.
func (p *Pipe) Flush() error {
	p.unsent.Wait()
	return p.wrap(&p.out, kernels.Vector{}, p.core.failed())
}

// move sends or receives one message on the given end of the pipe, in frames of at most PieceBytes.
func (p *Pipe) move(end *pipeEnd, x kernels.Vector) (err error) {
	if err := p.core.failed(); err != nil {
		return err
	}
	tag := transport.Tag{Seq: end.seq, Kind: uint8(end.kind), Type: uint8(x.Type), Bytes: uint64(len(x.Bytes))}
	end.seq++
	p.core.watch.begin(end.record, tag, p.name)
	tag.Kind = uint8(transfer)
	all := pieces{all: x.Bytes, size: PieceBytes, again: true}
	for err == nil && all.next() {
		if end.kind == sending {
			err = end.conn.Send(tag, all.bytes())
		} else {
			err = end.conn.Recv(tag, all.bytes(), nil)
		}
	}
	p.core.watch.end(end.record, err != nil)
	if err != nil {
		return p.fail(err)
	}
	return nil
}

// fail closes the mesh because of err, and returns the mesh's first failure.
func (p *Pipe) fail(err error) error {
	return p.core.fail(explain(err, func(*transport.MismatchError) (where, note string) { return "", "" }))
}

// check verifies that the pipe is usable in the given direction and that x has an element type.
func (p *Pipe) check(end *pipeEnd, x kernels.Vector) error {
	err := p.core.failed()
	switch {
	case p.closed:
		err = errClosed
	case end.conn == nil:
		return fmt.Errorf("%v of %s: the pipe has no peer in that direction", end.kind, p.name)
	case !x.Type.Known():
		err = errors.New("the vector has no element type; create it with kernels.Of")
	}
	return p.wrap(end, x, err)
}

func (p *Pipe) wrap(end *pipeEnd, x kernels.Vector, err error) error {
	if err == nil {
		return nil
	}
	operation := fmt.Sprintf("send to rank %d", end.peer)
	if end.kind == receiving {
		operation = fmt.Sprintf("receive from rank %d", end.peer)
	}
	return &Error{Operation: operation, Name: p.name, Step: -1, Err: err, detail: detail(transport.Tag{Type: uint8(x.Type), Bytes: uint64(len(x.Bytes))})}
}

// Close waits for queued messages to be sent and releases the pipe. To abandon those messages instead, first close
// the mesh with a cause. Close a pipe before the communicator that it was created from.
func (p *Pipe) Close() error {
	if p.closed {
		return nil
	}
	p.closed = true
	close(p.queue)
	p.sender.Wait()
	p.core.watch.remove(p.out.record)
	p.core.watch.remove(p.in.record)
	p.core.release(p.used)
	return nil
}

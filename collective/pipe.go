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

// Pipe carries messages to one rank and from one rank, first in, first out, on connections of its
// own. A pipeline has two: one for activations, and one for gradients the other way round.
//
// One goroutine at a time uses a Pipe. A failure ends the mesh, as that of any operation does.
type Pipe struct {
	core    *core
	name    string
	used    uint64 // its transport lane, as a bit
	out, in pipeEnd

	queue  chan kernels.Vector // copies that wait to be sent
	free   chan []byte         // their memory, once they have gone
	made   int                 // of such memory, at most cap(free)
	unsent sync.WaitGroup
	sender sync.WaitGroup
	closed bool
}

// pipeEnd is one direction of a pipe.
type pipeEnd struct {
	kind   kind
	peer   int // rank of the mesh
	conn   transport.Conn
	seq    uint32
	record *record
}

// Pipe makes a pipe from this rank to rank to, and from rank from to this one. Either may be
// topology.None. All ranks of c call it, in the same order as Sub. Up to buffers messages may wait
// for their receiver before Send does. Errors and flight records call the messages name.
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
		end.record = c.core.watch.keep(&record{key: recordKey{group, uint32(lane)}, alone: true})
	}
	buffers = max(buffers, 1)
	p.queue, p.free = make(chan kernels.Vector, buffers), make(chan []byte, buffers)
	p.sender.Go(p.work)
	return p, nil
}

// connect agrees on a transport lane and opens it to the peers. It returns the pipe's number as a group.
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

// Send copies x and returns: the copy travels while the caller computes. Where it then fails,
// later calls say so.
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
	runtime.Gosched() // the message leaves now, also where Go has one processor
	return nil
}

// work sends what is queued.
func (p *Pipe) work() {
	for x := range p.queue {
		_ = p.move(&p.out, x) // a failure is the mesh's, which every later call returns
		p.free <- x.Bytes
		p.unsent.Done()
	}
}

// Receive waits for the next message, which must be of x's type and length, and puts it into x.
func (p *Pipe) Receive(x kernels.Vector) error {
	if err := p.check(&p.in, x); err != nil {
		return err
	}
	return p.wrap(&p.in, x, p.move(&p.in, x))
}

// Flush waits until all that was sent has left this rank.
func (p *Pipe) Flush() error {
	p.unsent.Wait()
	return p.wrap(&p.out, kernels.Vector{}, p.core.failed())
}

// move sends or receives one message, piece by piece.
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

// fail ends the mesh, and returns its first failure.
func (p *Pipe) fail(err error) error {
	return p.core.fail(explain(err, func(*transport.MismatchError) (where, note string) { return "", "" }))
}

// check finds out whether x can travel by an end.
func (p *Pipe) check(end *pipeEnd, x kernels.Vector) error {
	err := p.core.failed()
	switch {
	case p.closed:
		err = errClosed
	case end.conn == nil:
		return fmt.Errorf("%v of %s: the pipe was made without a peer for that", end.kind, p.name)
	case !x.Type.Known():
		err = errors.New("the vector has no element type: make it with kernels.Of")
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

// Close waits for messages that have not left: to give those up, close the mesh with the cause
// first. A pipe is closed before the communicator that it was made from.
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

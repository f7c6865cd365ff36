package shardstore

import (
	"slices"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/mesh"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// A Relay sends a coordinate's summed gradients to the rank that backs it up, and receives those for the backup that
// this rank keeps. Backup ranks form a ring, so each rank alternates between sending and receiving.
type Relay struct {
	pipe    *collective.Pipe
	out, in []gradient
	length  [1]int64

	model  *Shard // the model's replicated tensors, if this rank sends them
	backup *Shard // the replicated tensors that this rank backs up, or nil
	next   []byte // the values of the model's buffers after the step
}

// A gradient is the summed gradient of one parameter: sparse if rows is not nil, and otherwise dense.
type gradient struct {
	dense kernels.Vector
	rows  *tensor.Rows
}

// NewRelay returns a [Relay] that sends gradients to this rank's backup, and receives those of the rank that it
// backs up. The lists out and in name the shards to send and to receive. Both ends must list the shards in the same
// order. BindGradients must have been called. The pipe needs two buffers.
func (s *Store) NewRelay(pipe *collective.Pipe, out, in []mesh.Key) *Relay {
	r := &Relay{pipe: pipe}
	r.out, r.model = s.gradients(out)
	r.in, r.backup = s.gradients(in)
	if r.model != nil {
		r.next = make([]byte, r.model.bufferBytes())
	}
	if r.backup != nil {
		r.backup.buffers = make([]byte, r.backup.bufferBytes())
	}
	return r
}

// gradients lists the gradients of the given shards, and returns the shard of replicated tensors among them, if any.
func (s *Store) gradients(keys []mesh.Key) (all []gradient, replica *Shard) {
	for _, k := range keys {
		shard := s.Find(k)
		if k.IsReplica() {
			replica = shard
		}
		for i, g := range shard.Grads {
			all = append(all, gradient{dense: g.Data})
			if shard.Rows != nil {
				all[len(all)-1].rows = shard.Rows[i]
			}
		}
	}
	return all, replica
}

func (s *Shard) bufferBytes() (n int) {
	for _, w := range s.Weights[len(s.params):] {
		n += len(w.Versions[Trained].Bytes)
	}
	return n
}

// Run relays the gradients of a step. A backup has no model that could update buffers such as batch norm
// statistics, so the relay also sends their new values. It calls absorb to compute them, and then restores the
// buffers. absorb is nil if steps do not change them.
func (r *Relay) Run(absorb func()) (err error) {
	for k := 0; k < max(len(r.out), len(r.in)) && err == nil; k++ {
		if k < len(r.out) {
			err = r.send(r.out[k])
		}
		if k < len(r.in) && err == nil {
			err = r.receive(r.in[k])
		}
	}
	if r.model != nil && err == nil {
		err = r.sendBuffers(absorb)
	}
	if r.backup != nil && err == nil {
		err = r.receiveBuffers()
	}
	return err
}

func (r *Relay) send(g gradient) error {
	if g.rows == nil {
		return r.pipe.Send(g.dense)
	}
	return r.sendSized(kernels.Of(g.rows.Packed))
}

func (r *Relay) receive(g gradient) error {
	if g.rows == nil {
		return r.pipe.Receive(g.dense)
	}
	if err := r.pipe.Receive(kernels.Of(r.length[:])); err != nil {
		return err
	}
	n := int(r.length[0])
	g.rows.Packed = slices.Grow(g.rows.Packed[:0], n)[:n]
	return r.pipe.Receive(kernels.Of(g.rows.Packed))
}

// sendSized sends the length of x, and then x.
func (r *Relay) sendSized(x kernels.Vector) error {
	r.length[0] = int64(x.Len())
	if err := r.pipe.Send(kernels.Of(r.length[:])); err != nil {
		return err
	}
	return r.pipe.Send(x)
}

func (r *Relay) sendBuffers(absorb func()) error {
	if absorb == nil {
		return r.sendSized(kernels.Of(r.next[:0]))
	}
	buffers, at := r.model.Weights[len(r.model.params):], 0
	for _, w := range buffers {
		at += copy(r.next[at:], w.Versions[Trained].Bytes)
	}
	absorb()
	at = 0
	for _, w := range buffers {
		Swap(w.Versions[Trained].Bytes, r.next[at:])
		at += len(w.Versions[Trained].Bytes)
	}
	return r.sendSized(kernels.Of(r.next))
}

func (r *Relay) receiveBuffers() error {
	if err := r.pipe.Receive(kernels.Of(r.length[:])); err != nil {
		return err
	}
	r.backup.buffers = r.backup.buffers[:r.length[0]]
	return r.pipe.Receive(kernels.Of(r.backup.buffers))
}

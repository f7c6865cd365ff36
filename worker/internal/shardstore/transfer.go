package shardstore

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/mesh"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// A Delivery holds the shards that a rank has received and not yet added to its store.
type Delivery struct {
	store  *Store
	shards map[mesh.Key]*Shard
	staged [][2][]byte // pairs of a shard's memory, and the values that are to replace it
	zeroed [][]byte    // memory that held only zeros, and so needed no staging
}

// Transfer runs this rank's moves. Other ranks may hold the only copy of a shard until all moves are complete, so
// nothing is dropped. The received shards take effect when the caller installs them.
//
// Shards that live in the model's memory are received in place. If staged is set, a failed transfer leaves their
// values unchanged. Transfer calls progress after each tensor. It is collective among the ranks that the moves name.
func (s *Store) Transfer(c *collective.Comm, moves []mesh.Move, staged bool, progress func()) (*Delivery, error) {
	d := &Delivery{store: s, shards: map[mesh.Key]*Shard{}}
	if err := d.run(c, moves, staged, progress); err != nil {
		for _, memory := range d.zeroed {
			clear(memory)
		}
		return nil, err
	}
	return d, nil
}

func (d *Delivery) run(c *collective.Comm, moves []mesh.Move, staged bool, progress func()) error {
	for _, m := range moves {
		sends, receives := m.From == c.Rank(), slices.Contains(m.To, c.Rank())
		var from, to []tensor.Tensor
		for _, span := range m.Spans {
			if sends {
				from = append(from, d.store.Find(span.Source).span(span.From, span.To)...)
			}
			if !receives {
				continue
			}
			shard, err := d.target(span.Target)
			if err != nil {
				return err
			}
			to = append(to, shard.span(span.From, span.To)...)
		}
		var err error
		switch {
		case sends && receives:
			for i, t := range to {
				copy(t.Data.Bytes, from[i].Data.Bytes)
			}
		case receives && staged:
			err = Among(c, m.From, m.To, func(c *collective.Comm, root int) error { return d.stage(c, root, to, progress) })
		case sends || receives:
			err = BroadcastAmong(c, m.From, m.To, append(from, to...), progress)
		}
		if err != nil {
			return fmt.Errorf("state %w", err)
		}
	}
	return nil
}

// target returns the shard in which to receive the given key.
func (d *Delivery) target(k mesh.Key) (shard *Shard, err error) {
	if d.shards[k] == nil {
		d.shards[k], err = d.store.blank(k)
	}
	return d.shards[k], err
}

// stage receives new values for tensors by broadcast from root, in such a way that a failed transfer can be undone.
// It keeps a second copy only of a tensor that is not all zeros and whose values change. A job that starts from
// seeded initial values therefore needs no copies.
func (d *Delivery) stage(c *collective.Comm, root int, tensors []tensor.Tensor, progress func()) error {
	var scratch []byte
	defer func() { discard(scratch) }()
	for _, t := range tensors {
		old, values := t.Data.Bytes, t.Data
		if bytes.Count(old, []byte{0}) == len(old) {
			d.zeroed = append(d.zeroed, old)
		} else {
			if len(scratch) < len(old) {
				discard(scratch)
				scratch = Aligned(len(old))
			}
			values.Bytes = scratch[:len(old)]
		}
		if err := c.Broadcast(values, root); err != nil {
			return fmt.Errorf("%s: %w", t.Name, err)
		}
		if !bytes.Equal(old, values.Bytes) {
			d.staged, scratch = append(d.staged, [2][]byte{old, values.Bytes}), nil
		}
		progress()
	}
	return nil
}

// Install adds the received shards to the store, in place of any that have the same keys.
func (d *Delivery) Install() {
	for _, pair := range d.staged {
		copy(pair[0], pair[1])
		discard(pair[1]) // steps allocate too little to trigger a garbage collection
	}
	s := d.store
	s.held = slices.DeleteFunc(s.held, func(shard *Shard) bool { return d.shards[shard.Key] != nil })
	for _, shard := range d.shards {
		s.held = append(s.held, shard)
	}
}

// Among calls run with a communicator for the rank from and the ranks in to, and with the index of from in it. All
// of those ranks must call it.
func Among(c *collective.Comm, from int, to []int, run func(c *collective.Comm, root int) error) error {
	if 1+len(to) == c.Size() {
		return run(c, from)
	}
	group, err := c.Sub(append([]int{from}, to...))
	if err != nil {
		return err
	}
	return errors.Join(run(group, 0), group.Close())
}

// BroadcastAmong broadcasts tensors from one rank to the ranks in to, and calls progress after each one.
func BroadcastAmong(c *collective.Comm, from int, to []int, tensors []tensor.Tensor, progress func()) error {
	return Among(c, from, to, func(c *collective.Comm, root int) error {
		for _, t := range tensors {
			if err := c.Broadcast(t.Data, root); err != nil {
				return fmt.Errorf("%s: %w", t.Name, err)
			}
			progress()
		}
		return nil
	})
}

// Broadcast copies the given sharded parameters from the model of one data-parallel peer to the others, which store
// them in their model or in their shard. root returns the sender of each parameter. If all is false, only the
// trained weights are sent. It is collective among the peers.
func (s *Store) Broadcast(peers *collective.Comm, params []int, root func(param int) int, all bool, progress func()) error {
	var scratch []byte // a failed broadcast must not damage the copy of a second holder
	for _, i := range params {
		from, to := s.Model[i], s.Model[i]
		if k := mesh.ParamKey(s.Coordinate, i); !s.inModel(k) {
			to = &Weight{}
			if shard := s.Find(k); shard != nil {
				to = shard.Weights[0]
			}
		}
		for v, values := range from.Versions {
			if values.Type == 0 || Version(v) != Trained && !all {
				continue
			}
			if peers.Rank() != root(i) {
				if len(scratch) < len(values.Bytes) {
					scratch = Aligned(len(values.Bytes))
				}
				values.Bytes = scratch[:len(values.Bytes)]
			}
			if err := peers.Broadcast(values, root(i)); err != nil {
				return fmt.Errorf("state %s: %w", from.Name, err)
			}
			copy(to.Versions[v].Bytes, values.Bytes)
			progress()
		}
	}
	return nil
}

// InitializeRows sets the held rows of a table to their initial values. The iterator yields the values of the whole
// table, in order.
func (s *Store) InitializeRows(table int, initial iter.Seq[[]float32]) {
	for _, shard := range s.held {
		if !shard.IsRows() || shard.Index != table {
			continue
		}
		before, to := shard.From*s.Layout.Tables[table].Width, kernels.As[float32](shard.Weights[0].Versions[Trained])
		for run := range initial {
			skipped := min(before, len(run))
			before -= skipped
			to = to[copy(to, run[skipped:]):]
			if len(to) == 0 {
				break
			}
		}
	}
}

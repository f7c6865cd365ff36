package worker

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
)

// mostMoved is the approximate number of bytes transferred per round of resharding.
const mostMoved = 64 << 20

// holders records which rank holds which shard, as one byte per rank and shard.
type holders struct {
	has   []byte
	parts int
}

func (h holders) of(rank int) []byte { return h.has[rank*h.parts : (rank+1)*h.parts] }

// source returns a rank that holds the shard, or -1. The choice of rank varies with the shard, to spread the load.
func (h holders) source(part int) int {
	var ranks []int
	for r := range len(h.has) / h.parts {
		if h.of(r)[part] != 0 {
			ranks = append(ranks, r)
		}
	}
	if len(ranks) == 0 {
		return -1
	}
	return ranks[part%len(ranks)]
}

// missing returns a shard that no rank holds, or -1.
func (h holders) missing() int {
	for i := range h.parts {
		if h.source(i) < 0 {
			return i
		}
	}
	return -1
}

// only marks rank as the sole holder of every shard.
func (h holders) only(rank int) {
	clear(h.has)
	copy(h.of(rank), bytes.Repeat([]byte{1}, h.parts))
}

// survey all-gathers which optimizer shards each rank holds. If worth is false, this rank's shards are outdated and
// it reports none. It is collective.
func (d *sharded) survey(c *collective.Comm, worth bool) (holders, error) {
	own := make([]byte, len(d.parts))
	for i, p := range d.parts {
		if worth && p.optimizer != nil {
			own[i] = 1
		}
	}
	h := holders{make([]byte, len(own)*c.Size()), len(own)}
	return h, c.AllGather(kernels.Of(h.has), kernels.Of(own))
}

// join gives all ranks the latest parameters, and each rank its optimizer shards for that step.
func (d *sharded) join(c *collective.Comm, st *State, all []syncStatus, from int, first func() error) (err error) {
	behind := st.step < all[from].step
	if !d.apart && st.ready && behind {
		// Parameters arrive before the optimizer state, and the sender may be lost in between.
		restore := st.backup()
		defer func() {
			if err != nil {
				restore()
			}
		}()
	}
	has, err := d.settle(c, st.ready, behind)
	if err != nil {
		return err
	}
	err = st.joinReplicated(c, all, from, func() error {
		if err := d.renew(); err != nil {
			return err
		}
		return first()
	})
	if err != nil {
		return err
	}
	if !all[from].ready {
		has.only(from)
	}
	return d.spread(c, has, st.step)
}

// backup copies the state, and returns a function that restores the copy. It is for a state that has ShardOptimizer
// set but whose optimizer shards are not distributed yet, so that each rank holds all of them.
func (st *State) backup() (restore func()) {
	before, parts := *st, slices.Clone(st.sharded.parts)
	for i := range parts {
		parts[i].tensors = slices.Clone(parts[i].tensors)
	}
	data := make([][]byte, len(st.all))
	for i, t := range st.all {
		data[i] = bytes.Clone(t.Data.Bytes)
	}
	return func() {
		*st = before
		st.sharded.parts = parts
		for i, t := range st.all {
			copy(t.Data.Bytes, data[i])
		}
	}
}

// settle rolls this rank's optimizer shards back to the step that all ranks resume from. It then all-gathers which
// shards each rank holds. The argument behind is true if another rank has applied a step that this one has not. It
// is collective.
func (d *sharded) settle(c *collective.Comm, ready, behind bool) (holders, error) {
	if d.ahead && !behind {
		for i := range d.parts {
			if p := &d.parts[i]; p.optimizer != nil {
				p.recall()
			}
		}
		d.ahead = false
	}
	if !ready {
		d.clear()
	}
	// If the shards are distributed, a step that one rank applied was computed or skipped by all ranks. Otherwise
	// the rank that applied the step has all shards, and this rank keeps its old shards until it receives the new
	// ones.
	return d.survey(c, !behind || d.apart)
}

// spread assigns the optimizer shards to this generation's ranks, and sends each rank those that it lacks. step is
// the number of steps applied so far. It is collective.
func (d *sharded) spread(c *collective.Comm, has holders, step int) (err error) {
	d.ahead = false // ranks that were behind have caught up
	d.lost = -1
	if step > 0 { // before the first step, each rank can initialize its own shards
		for i, worth := range has.of(c.Rank()) {
			if worth == 0 { // the shard is for outdated parameters
				d.drop(i)
			}
		}
		if d.lost = has.missing(); d.lost >= 0 {
			return nil
		}
	}
	all := make([]int, c.Size())
	for r := range all {
		all[r] = r
	}
	d.assign(all, c.World().Hosts)
	if step > 0 {
		if err := d.exchange(c, d.moves(has)); err != nil {
			return fmt.Errorf("the optimizer's state: %w", err)
		}
	}
	for i := range d.parts {
		switch {
		case !d.wants(c.Rank(), i):
			d.drop(i)
		case step == 0:
			if d.parts[i], err = d.begin(i); err != nil {
				return err
			}
		}
	}
	return nil
}

// assign chooses which of the given ranks owns each optimizer shard, and which ranks hold it. It moves no data.
func (d *sharded) assign(ranks, hosts []int) {
	sizes, theirs := d.sizes(), make([]int, len(ranks))
	for k, r := range ranks {
		theirs[k] = hosts[r]
	}
	owner, second := divide(sizes, d.order, theirs)
	d.apart, d.owner, d.homes = len(ranks) >= d.least, make([]int, len(sizes)), make([][]int, len(sizes))
	for i := range sizes {
		d.owner[i], d.homes[i] = ranks[owner[i]], ranks
		if d.apart {
			d.homes[i] = slices.Compact([]int{ranks[owner[i]], ranks[second[i]]})
		}
	}
}

// sizes returns the number of elements of each parameter.
func (d *sharded) sizes() []int {
	sizes := make([]int, len(d.params))
	for i, p := range d.params {
		sizes[i] = p.Data.Len()
	}
	return sizes
}

// wants reports whether shard i is assigned to rank.
func (d *sharded) wants(rank, i int) bool { return slices.Contains(d.homes[i], rank) }

// A move is a transfer of a shard to a rank that lacks it.
type move struct{ part, from, to int }

func (d *sharded) moves(has holders) (all []move) {
	for i, homes := range d.homes {
		for _, to := range homes {
			if has.of(to)[i] == 0 {
				all = append(all, move{i, has.source(i), to})
			}
		}
	}
	return all
}

// exchange transfers optimizer shards between ranks as listed in moves, in rounds of limited size. Received shards
// take effect only once all of them have arrived. exchange returns after every rank has received its shards, and
// senders keep their copies until then.
func (d *sharded) exchange(c *collective.Comm, moves []move) (err error) {
	fresh := map[int]optimizerShard{}
	for len(moves) > 0 {
		n, size := 0, 0
		for n < len(moves) && (n == 0 || size+d.parts[moves[n].part].bytes <= mostMoved) {
			size += d.parts[moves[n].part].bytes
			n++
		}
		if err := d.round(c, moves[:n], fresh); err != nil {
			return err
		}
		moves = moves[n:]
	}
	for i, p := range fresh {
		d.parts[i] = p
	}
	return c.Barrier()
}

// round transfers the shards in moves with one all-to-all, and stores those that this rank receives in fresh.
func (d *sharded) round(c *collective.Comm, moves []move, fresh map[int]optimizerShard) error {
	rank := c.Rank()
	var out, in []byte
	sends, receives := make([]int, c.Size()), make([]int, c.Size())
	slices.SortStableFunc(moves, func(a, b move) int { return cmp.Compare(a.to, b.to) })
	for _, m := range moves {
		if m.from != rank {
			continue
		}
		for _, t := range d.parts[m.part].tensors {
			out = append(out, t.Data.Bytes...)
		}
		sends[m.to] += d.parts[m.part].bytes
	}
	slices.SortStableFunc(moves, func(a, b move) int { return cmp.Compare(a.from, b.from) })
	for _, m := range moves {
		if m.to == rank {
			receives[m.from] += d.parts[m.part].bytes
			in = append(in, make([]byte, d.parts[m.part].bytes)...)
		}
	}
	if err := c.AllToAllV(kernels.Of(in), receives, kernels.Of(out), sends); err != nil {
		return err
	}
	for _, m := range moves {
		if m.to != rank {
			continue
		}
		p, err := d.begin(m.part)
		if err != nil {
			return err
		}
		for _, t := range p.tensors {
			in = in[copy(t.Data.Bytes, in):]
		}
		fresh[m.part] = p
	}
	return nil
}

// handOver sends the shards that only departing ranks hold to the remaining ranks.
func (d *sharded) handOver(c *collective.Comm, staying []int) error {
	has, err := d.survey(c, true)
	if err != nil {
		return err
	}
	d.assign(staying, c.World().Hosts)
	return d.exchange(c, d.moves(has))
}

func (d *sharded) missing() string {
	if d.lost < 0 {
		return ""
	}
	return "the optimizer state of " + d.params[d.lost].Name
}

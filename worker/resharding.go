package worker

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
)

// mostMoved is about how many bytes a rank sends at once while parts of a sharded state change
// hands.
const mostMoved = 64 << 20

// holders says which rank has which part of a sharded state: rank after rank, a byte a part.
type holders struct {
	has   []byte
	parts int
}

func (h holders) of(rank int) []byte { return h.has[rank*h.parts : (rank+1)*h.parts] }

// source is one of the ranks that have a part, or -1. They take turns, so that all have something
// to send.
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

// missing is a part that no rank has, or -1.
func (h holders) missing() int {
	for i := range h.parts {
		if h.source(i) < 0 {
			return i
		}
	}
	return -1
}

// only has one rank have everything.
func (h holders) only(rank int) {
	clear(h.has)
	copy(h.of(rank), bytes.Repeat([]byte{1}, h.parts))
}

// survey tells all ranks which parts each has. Those of this one may be worth nothing. It is
// collective.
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

// join gives all ranks the newest parameters, and each its parts of that step.
func (d *sharded) join(c *collective.Comm, st *State, all []syncStatus, from int, first func() error) (err error) {
	behind := st.step < all[from].step
	if !d.apart && st.ready && behind {
		// It gets parameters first and what their optimizers keep then. Who sends them may be lost between.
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
	err = st.joinAlike(c, all, from, func() error {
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

// backup keeps a state whose optimizer is sharded, though each rank has all of it.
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

// settle has the parts that are here be of the step that all ranks go on from, and tells all which
// those are. behind is whether another rank has applied a step that this one hasn't. It is
// collective.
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
	// Where state is divided, all have done a step that one has applied, or it was skipped. Else who
	// has applied it has everything, and this rank keeps what it has until it gets that.
	return d.survey(c, !behind || d.apart)
}

// spread gives each rank its parts, of a state of so many steps. It is collective.
func (d *sharded) spread(c *collective.Comm, has holders, step int) (err error) {
	d.ahead = false // who was behind has what the others have applied
	d.lost = -1
	if step > 0 { // before the first step each can begin them
		for i, worth := range has.of(c.Rank()) {
			if worth == 0 { // it belongs to parameters that aren't here any more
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

// assign says which of some ranks each part belongs to.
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

// sizes are those of the parameters, in numbers.
func (d *sharded) sizes() []int {
	sizes := make([]int, len(d.params))
	for i, p := range d.params {
		sizes[i] = p.Data.Len()
	}
	return sizes
}

// wants reports whether part i belongs on a rank.
func (d *sharded) wants(rank, i int) bool { return slices.Contains(d.homes[i], rank) }

// move is a part that a rank lacks, and who sends it.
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

// exchange makes moves, some at a time. What is received counts once all of it is there, and it
// returns when that is so on all ranks: until then who has sent something has it too.
func (d *sharded) exchange(c *collective.Comm, moves []move) (err error) {
	fresh := map[int]part{}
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

// round makes some moves at once: what this rank receives goes to fresh.
func (d *sharded) round(c *collective.Comm, moves []move, fresh map[int]part) error {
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

// handOver lets departing ranks send the parts that only they hold.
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
	return "what the optimizer had for " + d.params[d.lost].Name
}

package worker

import (
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// join recovers the row-sharded embedding tables at the start of a generation. It brings them to the latest step,
// and redistributes their rows over the current ranks.
func (t *tables) join(c *collective.Comm, st *State, all []syncStatus, from int, first func() error) error {
	has, err := t.survey(c, all[from].step)
	if err != nil {
		return err
	}
	_, lacking := rowMoves(t.list, has, 0, portion{0, 1})
	switch {
	case !all[from].ready:
		err = t.start(c, all, from)
	case lacking < 0:
		if err = st.joinReplicated(c, all, from, first); err == nil {
			err = t.catchUp(c)
		}
	case all[from].step == 0:
		if err = st.joinReplicated(c, all, from, first); err == nil {
			err = t.renew(c, true)
		}
	default:
		t.s.Log("warning: rows of %s were lost with the ranks that held them: "+
			"all ranks roll back from step %d to the latest checkpoint, or to the beginning without one", t.list[lacking].Name, all[from].step)
		err = t.goBack(c, all)
	}
	if err != nil {
		return err
	}
	if t.step, t.summed = st.step, 0; t.last.step > t.step {
		t.last = tableUpdate{} // discard the update of a step that will be repeated
	}
	ranks := make([]int, c.Size())
	for r := range ranks {
		ranks[r] = r
	}
	return t.handOver(c, ranks)
}

// reaches reports whether the local shards are at step, or hold the gradients needed to advance to it.
func (t *tables) reaches(step int) bool {
	return t.step == step || t.step+1 == step && t.summed == step
}

// survey all-gathers which embedding table shards (portions) each rank holds for the given step. It also sets
// t.last to the latest update that any rank applied. It is collective.
func (t *tables) survey(c *collective.Comm, step int) (has [][]portion, err error) {
	var own []int64
	for _, share := range t.shares {
		if t.reaches(step) {
			own = append(own, int64(share.part), int64(share.parts))
		}
	}
	head := []int64{int64(len(own)), int64(t.last.step), int64(math.Float64bits(t.last.rate)), int64(math.Float64bits(t.last.factor))}
	heads := make([]int64, len(head)*c.Size())
	if err := c.AllGather(kernels.Of(heads), kernels.Of(head)); err != nil {
		return nil, err
	}
	var counts []int
	total := 0
	for h := range slices.Chunk(heads, len(head)) {
		counts, total = append(counts, int(h[0])), total+int(h[0])
		if int(h[1]) > t.last.step {
			t.last = tableUpdate{int(h[1]), math.Float64frombits(uint64(h[2])), math.Float64frombits(uint64(h[3]))}
		}
	}
	flat := make([]int64, total)
	if total > 0 {
		if err := c.AllGatherV(kernels.Of(flat), counts, kernels.Of(own)); err != nil {
			return nil, err
		}
	}
	has = make([][]portion, c.Size())
	for r, n := range counts {
		for p := range slices.Chunk(flat[:n], 2) {
			has[r] = append(has[r], portion{int(p[0]), int(p[1])})
		}
		flat = flat[n:]
	}
	return has, nil
}

// catchUp brings this rank's embedding table shards up to date after a failure. Just before the failure, other
// ranks may have applied a step or saved their rows as the best weights. If so, catchUp does the same here. It is
// collective.
func (t *tables) catchUp(c *collective.Comm) error {
	st := t.st
	if !t.reaches(st.step) {
		t.shares, t.step = nil, st.step
	}
	if t.step < st.step {
		if err := t.advance(); err != nil {
			return err
		}
	}
	if !st.Validation.KeepBest {
		return nil
	}
	best := []int64{st.record.counts[bestStep]}
	err := c.AllReduce(kernels.Of(best), kernels.Max)
	if err == nil && st.step > 0 && int(best[0]) == st.step {
		t.keepBest()
	}
	return err
}

// goBack discards the state on all ranks after embedding rows were lost, and reloads it from a checkpoint or the
// initial values. It is collective.
func (t *tables) goBack(c *collective.Comm, all []syncStatus) error {
	st := t.st
	st.ready, st.torn = false, st.torn || st.ready
	all = slices.Clone(all)
	for r := range all {
		all[r].ready, all[r].torn = false, all[r].torn || all[r].ready
	}
	from, _ := newest(all)
	st.source, st.inherited = from, false
	return t.start(c, all, from)
}

// start loads the state from a checkpoint. If there is none, the tables get their initial values, and the rest of
// the state is copied from the source rank (from). It is collective.
func (t *tables) start(c *collective.Comm, all []syncStatus, from int) error {
	if err := t.renew(c, false); err != nil {
		return err
	}
	resumed, err := t.s.resumeParts()
	if err == nil && !resumed {
		t.shares[0].initialise(t.list)
		err = t.st.joinReplicated(c, all, from, func() error { return nil })
	}
	return err
}

// renew replaces this rank's embedding table shards with one new shard. It has the tables' initial values if
// initial is set, and zeros otherwise.
func (t *tables) renew(c *collective.Comm, initial bool) error {
	const noStep = -2 // join sets the real step
	t.shares, t.step, t.summed, t.last = nil, noStep, 0, tableUpdate{}
	share, err := t.newShare(portion{c.Rank(), c.Size()})
	if err != nil {
		return err
	}
	t.shares = []*tableShare{share}
	if initial {
		share.initialise(t.list)
	}
	return nil
}

// handOver redistributes the rows of the embedding tables among the given ranks. Each rank keeps its old rows until
// all transfers are complete.
func (t *tables) handOver(c *collective.Comm, ranks []int) error {
	has, err := t.survey(c, t.step)
	if err != nil {
		return err
	}
	holds := dealRows(ranks, c.World().Hosts, has, t.copies(len(ranks)))
	moves, rounds := make([][]rowMove, len(holds)), 0
	for r, parts := range holds {
		for _, part := range parts {
			if p := (portion{part, len(ranks)}); !slices.Contains(has[r], p) {
				more, _ := rowMoves(t.list, has, r, p) // join has ensured that no row is missing
				moves[r] = append(moves[r], more...)
			}
		}
		rounds = max(rounds, len(moves[r]))
	}
	var next []*tableShare
	for _, part := range holds[c.Rank()] {
		share := shareOf(t.shares, portion{part, len(ranks)})
		if share == nil {
			if share, err = t.newShare(portion{part, len(ranks)}); err != nil {
				return err
			}
		}
		if err := share.count(t.st); err != nil {
			return err
		}
		next = append(next, share)
	}
	var m allToAllBuffer[byte]
	for round := range rounds {
		t.s.p.doing.Set(steptime.Waits) // reset the stall timer, since there was progress
		if err := t.move(c, &m, moves, round, next); err != nil {
			return fmt.Errorf("moving the rows of divided tables: %w", err)
		}
	}
	old := slices.DeleteFunc(slices.Clone(t.shares), func(s *tableShare) bool { return slices.Contains(next, s) })
	t.shares = slices.Concat(next, old)
	if err := c.Barrier(); err != nil {
		return err
	}
	t.shares, t.holds = next, holds
	return nil
}

// move performs one round of embedding row transfers, in which each rank r receives moves[r][round]. This rank's
// incoming rows go into one of the shards in next.
func (t *tables) move(c *collective.Comm, m *allToAllBuffer[byte], moves [][]rowMove, round int, next []*tableShare) error {
	var into [][]byte
	source, size := -1, 0
	if mine := moves[c.Rank()]; round < len(mine) {
		v := mine[round]
		source, into = v.source, shareOf(next, v.in).ranges[v.table].bytes(v.from, v.to)
		for _, p := range into {
			size += len(p)
		}
	}
	m.begin()
	for peer, theirs := range moves {
		if round < len(theirs) && theirs[round].source == c.Rank() {
			v := theirs[round]
			for _, p := range shareOf(t.shares, v.out).ranges[v.table].bytes(v.from, v.to) {
				m.out = append(m.out, p...)
			}
		}
		if peer == source {
			m.seal(size)
		} else {
			m.seal(0)
		}
	}
	in, err := m.swap(c.Lane(0))
	if err != nil {
		return err
	}
	for _, p := range into {
		in = in[copy(p, in):]
	}
	return nil
}

// shareOf returns the embedding table shard in shares that p identifies, or nil.
func shareOf(shares []*tableShare, p portion) *tableShare {
	if i := slices.IndexFunc(shares, func(s *tableShare) bool { return s.portion == p }); i >= 0 {
		return shares[i]
	}
	return nil
}

package mesh

import (
	"cmp"
	"fmt"
	"slices"
)

// A Move is a broadcast from one rank to others that lack a part of the state. If To holds only From, it is a copy
// within that rank.
type Move struct {
	From  int
	To    []int
	Spans []Span
}

// A Span is the range [From, To) of the sender's shard Source, which the receivers store in their shard Target. The
// two keys differ only if the rows of a table are divided in a new way.
type Span struct {
	Source, Target Key
	From, To       int
}

// A holding is a shard that a rank holds.
type holding struct {
	rank int
	key  Key
}

// Moves returns the transfers that bring each shard in want to all ranks that must hold it, given the shards that
// each rank has now. It also returns the shards that are lost, because no rank has them or some of their rows. Each
// rank must run its moves in the order given. Moves among disjoint sets of ranks can then overlap.
func Moves(has Inventory, want []Shard) (moves []Move, lost []Key) {
	held, sources := map[holding]bool{}, map[Key][]holding{}
	for rank, keys := range has {
		for _, k := range keys {
			held[holding{rank, k}] = true
			sources[k.whole()] = append(sources[k.whole()], holding{rank, k})
		}
	}
	between := map[string]int{} // index in moves, by sender and receivers
	for _, s := range want {
		takers := slices.DeleteFunc(slices.Clone(s.Holders), func(r int) bool { return held[holding{r, s.Key}] })
		if len(takers) == 0 {
			continue
		}
		spans, ok := cover(s.Key, takers, sources[s.whole()])
		if !ok {
			lost = append(lost, s.Key)
		}
		for _, m := range spans {
			ranks := fmt.Sprint(m.From, m.To)
			if i, ok := between[ranks]; ok {
				moves[i].Spans = append(moves[i].Spans, m.Spans...)
			} else {
				between[ranks], moves = len(moves), append(moves, m)
			}
		}
	}
	return inRounds(moves, len(has)), lost
}

// whole returns the key without its range of rows.
func (k Key) whole() Key { return Key{Coordinate: k.Coordinate, Index: k.Index} }

// cover returns the transfers that assemble the shard target on the ranks in takers, from the copies listed in
// sources. Each transfer carries one contiguous range. It reports false if no source has some part of the shard.
func cover(target Key, takers []int, sources []holding) (moves []Move, ok bool) {
	for at := target.From; at < target.To; {
		var from []holding
		end := target.To
		for _, h := range sources {
			if h.key.From <= at && at < h.key.To {
				from, end = append(from, h), min(end, h.key.To)
			}
		}
		if len(from) == 0 {
			return nil, false
		}
		send := func(h holding, to []int) { moves = append(moves, Move{h.rank, to, []Span{{h.key, target, at, end}}}) }
		var remote []int
		for _, r := range takers {
			if i := slices.IndexFunc(from, func(h holding) bool { return h.rank == r }); i >= 0 {
				send(from[i], []int{r})
			} else {
				remote = append(remote, r)
			}
		}
		if len(remote) > 0 {
			send(from[max(target.Index, 0)%len(from)], remote) // vary the sender, to spread the load
		}
		at = end
	}
	return moves, true
}

// inRounds sorts the moves into rounds in which no rank has two moves. Without this, a chain of moves from each rank
// to the next would run one at a time.
func inRounds(moves []Move, ranks int) []Move {
	type scheduled struct {
		Move
		round int
	}
	all, busy := make([]scheduled, len(moves)), make([][]int, ranks)
	for i, m := range moves {
		members, round := append([]int{m.From}, m.To...), 0
		for slices.ContainsFunc(members, func(r int) bool { return slices.Contains(busy[r], round) }) {
			round++
		}
		for _, r := range members {
			busy[r] = append(busy[r], round)
		}
		all[i] = scheduled{m, round}
	}
	slices.SortStableFunc(all, func(a, b scheduled) int { return cmp.Compare(a.round, b.round) })
	for i, s := range all {
		moves[i] = s.Move
	}
	return moves
}

// An Interval identifies a part of the training state as a range [From, To), on a scale where the whole state is
// [0, 1).
type Interval struct{ From, To float64 }

// Intervals returns the given shards as sorted, disjoint intervals. They do not depend on the number of ranks, so
// the launcher can tell from them whether a set of ranks has the whole state.
func (l *Layout) Intervals(keys []Key) []Interval {
	index := map[Key]int{}
	for c := range l.Modules {
		if l.Size() > 1 { // otherwise all ranks have these tensors
			index[ReplicaKey(c).whole()] = len(index)
		}
		for _, i := range l.Modules[c].sharded() {
			index[ParamKey(c, i).whole()] = len(index)
		}
	}
	for table := range l.Tables {
		index[Key{Coordinate: None, Index: table}] = len(index)
	}
	var all, merged []Interval
	for _, k := range keys {
		i, ok := index[k.whole()]
		if !ok {
			continue
		}
		length := 1
		if k.IsRows() {
			length = l.Tables[k.Index].Rows
		}
		at := func(row int) float64 { return (float64(i) + float64(row)/float64(length)) / float64(len(index)) }
		all = append(all, Interval{at(k.From), at(k.To)})
	}
	slices.SortFunc(all, func(a, b Interval) int { return cmp.Compare(a.From, b.From) })
	for _, v := range all {
		if n := len(merged); n > 0 && merged[n-1].To >= v.From {
			merged[n-1].To = max(merged[n-1].To, v.To)
		} else {
			merged = append(merged, v)
		}
	}
	return merged
}

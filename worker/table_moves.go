package worker

import "slices"

// movedNumbers is the approximate limit on the embedding weights that one transfer between ranks (a rowMove)
// carries. It counts elements, and excludes optimizer moments.
const movedNumbers = 1 << 18

// dealRows assigns each of the given ranks an embedding table shard to own and, if copies is more than 1, a shard
// to back up. The backup is of a shard on another host if possible. A rank keeps its current shard even if the rank
// was renumbered. Ranks that are not in the list get nothing.
func dealRows(ranks, hosts []int, has [][]portion, copies int) (holds [][]int) {
	holds, owners := make([][]int, len(has)), slices.Repeat([]int{-1}, len(ranks))
	for _, r := range ranks {
		if len(has[r]) > 0 && has[r][0].parts == len(ranks) && owners[has[r][0].part] < 0 {
			owners[has[r][0].part], holds[r] = r, []int{has[r][0].part}
		}
	}
	free := 0
	for _, r := range ranks {
		if holds[r] == nil {
			free += slices.Index(owners[free:], -1)
			owners[free], holds[r] = r, []int{free}
		}
	}
	if copies == 1 {
		return holds
	}
	theirs := make([]int, len(owners))
	for part, r := range owners {
		theirs[part] = hosts[r]
	}
	for part, beside := range backupRanks(theirs) {
		holds[owners[beside]] = append(holds[owners[beside]], part)
	}
	return holds
}

// A rowMove is a transfer of table rows to a rank that lacks them.
type rowMove struct {
	table, from, to int
	source          int // the sending rank
	out, in         portion
}

// rowMoves returns the transfers that give a rank all embedding rows of the given shard (in). It prefers the rank's
// own rows as the source. has[r] lists the shards that rank r holds. If no rank has some row, lacking is the index
// of that row's table. Otherwise it is -1.
func rowMoves(list []Table, has [][]portion, rank int, in portion) (moves []rowMove, lacking int) {
	for k, table := range list {
		for at, end := in.of(table); at < end; {
			m, found := rowSource(table, has, rank, at)
			if !found {
				return nil, k
			}
			m.table, m.in, m.to = k, in, min(m.to, end, at+max(movedNumbers/table.Width, 1))
			moves, at = append(moves, m), m.to
		}
	}
	return moves, -1
}

// rowSource finds a rank that holds the table row with the given index (at), searching upward from rank and
// wrapping around. It returns a transfer of that row and the following rows of the same shard. It reports false if
// no rank holds the row.
func rowSource(table Table, has [][]portion, rank, at int) (rowMove, bool) {
	for i := range has {
		source := (rank + i) % len(has)
		for _, p := range has[source] {
			if from, to := p.of(table); from <= at && at < to {
				return rowMove{from: at, to: to, source: source, out: p}, true
			}
		}
	}
	return rowMove{}, false
}

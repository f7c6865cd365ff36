package worker

import "slices"

// movedNumbers is about how many numbers of a table one move has, beside their moments.
const movedNumbers = 1 << 18

// dealRows gives each of some ranks a part to own, and then one to keep a copy of, on another host where
// that can be. A rank keeps the part that it has, whatever its number has become. Other ranks get nothing.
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
	for part, beside := range counterparts(theirs) {
		holds[owners[beside]] = append(holds[owners[beside]], part)
	}
	return holds
}

// rowMove is rows of a table that a rank lacks, and who has them.
type rowMove struct {
	table, from, to int
	source          int // the rank
	out, in         portion
}

// rowMoves are those that fill a portion on a rank, which takes from itself what it can. Lacking is a
// table of which nobody has some row of that portion, or -1.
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

// rowSource is the rows from at on of the first holder of that row, looking from a rank on.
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

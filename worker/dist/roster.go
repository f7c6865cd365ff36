package dist

import (
	"slices"

	"github.com/gorun-ml/gorun/collective"
)

// noRank is the rank of a process that has not joined the job yet.
const noRank = -1

// roster numbers the processes for the user's program. A session renumbers its ranks after a failure. Here a
// process keeps its number, and a replacement inherits that of the lost process, along with its batch, its shard
// and its share of the work between loops.
type roster struct {
	rank    int
	present []int // the ranks of all processes, in ascending order; there are gaps after a rank is lost for good
	sizes   []worldSize
}

// worldSize says that the program has had the given number of ranks since the end of a loop.
type worldSize struct{ Loop, Ranks int }

// complete reports whether the processes are exactly the ranks 0 to size-1.
func (r *roster) complete(size int) bool {
	return len(r.present) == size && r.present[size-1] == size-1
}

// compact closes the gaps in the numbering, during the given loop. c must order the processes by rank.
func (r *roster) compact(c *collective.Comm, loop int) {
	r.rank = c.Rank()
	for i := range r.present {
		r.present[i] = i
	}
	if r.sizeAfter(loop) != c.Size() {
		r.sizes = append(r.sizes, worldSize{loop, c.Size()})
	}
}

// sizeAfter returns the world size that this run's processes saw after the given loop, or 0 if none has started.
func (r *roster) sizeAfter(loop int) int {
	for i, size := range slices.Backward(r.sizes) {
		if size.Loop <= loop || i == 0 {
			return size.Ranks
		}
	}
	return 0
}

// assignRanks returns a distinct rank for each process, given the ranks that they had. A process that is working
// on its share of a step keeps its rank. Another keeps it if it is free and below limit. The rest get the lowest
// free ranks.
func assignRanks(had []int, working []bool, limit int) []int {
	ranks, taken := slices.Repeat([]int{noRank}, len(had)), map[int]bool{noRank: true}
	for _, first := range []bool{true, false} {
		for i, rank := range had {
			if working[i] == first && !taken[rank] && (first || rank < limit) {
				ranks[i], taken[rank] = rank, true
			}
		}
	}
	free := 0
	for i := range ranks {
		for ; ranks[i] == noRank; free++ {
			if !taken[free] {
				ranks[i] = free
			}
		}
	}
	return ranks
}

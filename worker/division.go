package worker

import (
	"cmp"
	"slices"
)

// divide assigns two ranks to each parameter's optimizer state: an owner, and a second rank that keeps a backup.
// The parameters are taken in the given order, and each owner gets a contiguous range of about equal size. The
// slice hosts gives each rank's host. The backup is on a different host unless one host has more than half of the
// ranks.
func divide(sizes, order, hosts []int) (owner, second []int) {
	total, at := 0, 0
	for _, n := range sizes {
		total += n
	}
	beside := backupRanks(hosts)
	owner, second = make([]int, len(sizes)), make([]int, len(sizes))
	for _, i := range order {
		middle := at + sizes[i]/2
		owner[i] = min(middle*len(hosts)/max(total, 1), len(hosts)-1)
		second[i] = beside[owner[i]]
		at += sizes[i]
	}
	return owner, second
}

// backupRanks returns, for each rank, the rank that backs up its state. The slice hosts gives each rank's host. The
// ranks are sorted by host into a ring, and each rank's backup is k positions later. Here k is the number of ranks
// on the largest host, but at most half of all ranks.
//
//	host    a a b b c
//	rank    0 1 2 3 4
//	backup  2 3 4 0 1
func backupRanks(hosts []int) []int {
	ranks, most := make([]int, len(hosts)), map[int]int{}
	on := 0
	for r, h := range hosts {
		ranks[r] = r
		most[h]++
		on = max(on, most[h])
	}
	slices.SortStableFunc(ranks, func(a, b int) int { return cmp.Compare(hosts[a], hosts[b]) })
	on = min(on, max(len(ranks)/2, 1))
	beside := make([]int, len(ranks))
	for k, r := range ranks {
		beside[r] = ranks[(k+on)%len(ranks)]
	}
	return beside
}

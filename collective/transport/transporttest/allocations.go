package transporttest

import (
	"math"
	"testing"
)

// attempts is the number of times that allocations are measured. A process also allocates when it first sleeps on a
// peer. Such one-time allocations disappear in later attempts, but per-call allocations do not.
const attempts = 4

// calls returns the number of times that leastAllocations calls f.
func calls(rounds int) int {
	if raced {
		return attempts
	}
	return attempts * (rounds + 1)
}

// leastAllocations returns the process's allocations per call of f, as the minimum over several attempts.
func leastAllocations(rounds int, f func()) float64 {
	if raced { // run f for the race detector, without counting
		for range calls(rounds) {
			f()
		}
		return 0
	}
	least := math.Inf(1)
	for range attempts {
		least = min(least, testing.AllocsPerRun(rounds, f))
	}
	return least
}

package worker

import (
	"runtime"

	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// usableCPUs returns the number of CPUs available to this process, ignoring GOMAXPROCS. It respects container
// limits.
func usableCPUs() int {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	runtime.SetDefaultGOMAXPROCS()
	return runtime.GOMAXPROCS(0)
}

// procsPerRank returns GOMAXPROCS for ranks that share a host's cores. The minimum is 2, because with one thread
// incoming frames would not be read while the model computes.
func procsPerRank(cores, ranks int) int { return max(2, cores/max(1, ranks)) }

// onHost counts the members on a host.
func onHost(members []rendezvous.Member, host string) int {
	n := 0
	for _, m := range members {
		if m.Host == host {
			n++
		}
	}
	return n
}

// Package forecast predicts how long all-reduces and data-parallel training steps take on a cluster.
package forecast

import (
	"time"

	"github.com/gorun-ml/gorun/topology"
)

// Shared is the algorithm name for an all-reduce through the shared memory of one host. Unlike the other
// algorithms, it is not one that topology.Select chooses from.
const Shared = "shared"

// Fastest returns the all-reduce algorithm that the ranks would choose for a buffer of the given size, and its
// predicted duration.
func Fastest(w topology.World, l topology.Links, bytes int64) (algorithm string, took time.Duration) {
	choice := topology.Select(w, topology.Collective{Kind: topology.AllReduce}, bytes, l)
	shared, ok := AllReduce(w, l, Shared, bytes)
	if ok && w.Size() > 1 && shared < choice.Time {
		return Shared, shared
	}
	return choice.Name, choice.Time
}

// AllReduce returns the duration of an all-reduce by the named algorithm. It reports false if the
// algorithm does not exist, or can't run in that world.
func AllReduce(w topology.World, l topology.Links, algorithm string, bytes int64) (time.Duration, bool) {
	if algorithm == Shared {
		if len(w.ByHost()) > 1 || l.Memory.Tick == 0 {
			return 0, false
		}
		return topology.SharedTime(w.Size(), bytes, l, false), true
	}
	named, err := topology.Find(topology.AllReduce, algorithm)
	if err != nil {
		return 0, false
	}
	return topology.Estimate(w, named.Algorithm(0), bytes, l), true
}

// Step models the time of a data-parallel training step. Every rank computes, and then waits for the part of the
// gradient all-reduce that did not overlap with the computation.
type Step struct {
	Compute time.Duration
	Overlap float64 // the fraction of Compute during which gradients are already being sent
}

// Exposed returns the part of an all-reduce that the computation does not hide.
func (s Step) Exposed(allReduce time.Duration) time.Duration {
	return max(0, allReduce-time.Duration(s.Overlap*float64(s.Compute)))
}

// Efficiency returns the fraction of the step that is computation, or 0 if Compute is 0.
func (s Step) Efficiency(allReduce time.Duration) float64 {
	if s.Compute == 0 {
		return 0
	}
	return float64(s.Compute) / float64(s.Compute+s.Exposed(allReduce))
}

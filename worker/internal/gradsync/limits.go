package gradsync

import "github.com/gorun-ml/gorun/topology"

// Limits holds the maximum sizes in bytes of the first gradient bucket and of the rest. A single gradient may
// exceed them.
type Limits struct {
	First int // in bytes; small, so that communication starts early
	Rest  int
}

// of returns the size limit of bucket i.
func (l Limits) of(i int) int {
	if i == 0 {
		return l.First
	}
	return l.Rest
}

// Bounds on automatically chosen bucket sizes.
const (
	minBucket = 256 << 10
	maxBucket = 32 << 20
	// maxLatencyFraction is the largest fraction of a bucket's all-reduce time that may be fixed overhead.
	maxLatencyFraction = 0.1
	// firstBucketDivisor is the ratio of the other gradient buckets' size to the first bucket's. A small first
	// bucket lets communication start early in the backward pass.
	firstBucketDivisor = 8
)

// LimitsFor chooses the smallest power-of-two bucket size for which fixed overhead is at most maxLatencyFraction of
// the all-reduce time. It fits alpha + beta·bytes to the times of the best algorithms at the smallest and the
// largest bucket size. If shared is true, all ranks share memory.
func LimitsFor(w topology.World, l topology.Links, shared bool) Limits {
	if w.Size() == 1 {
		return Limits{maxBucket, maxBucket} // nothing is sent
	}
	took := func(bytes int64) float64 {
		if shared {
			return float64(topology.SharedTime(w.Size(), bytes, l, false))
		}
		return float64(topology.Select(w, topology.Collective{Kind: topology.AllReduce}, bytes, l).Time)
	}
	beta := (took(maxBucket) - took(minBucket)) / (maxBucket - minBucket)
	alpha := took(minBucket) - beta*minBucket
	rest := minBucket
	for rest < maxBucket && alpha > maxLatencyFraction*(alpha+beta*float64(rest)) {
		rest *= 2
	}
	return Limits{rest / firstBucketDivisor, rest}
}

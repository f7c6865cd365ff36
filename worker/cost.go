package worker

import "github.com/gorun-ml/gorun/topology"

// Links returns the cost model for communication between the session's ranks. It is the same on all ranks, and
// determines the choice of algorithms and bucket sizes.
func (s *Session) Links() topology.Links { return s.links }

// limits returns the maximum sizes of this session's gradient buckets: State.BucketBytes if it is set, and
// otherwise sizes derived from the cost model.
func (s *Session) limits() bucketLimits {
	if n := s.st.BucketBytes; n > 0 {
		return bucketLimits{n, n}
	}
	return limitsFor(s.comm.World(), s.links, len(sharing(s.mesh, s.rank)) == s.size)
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

// limitsFor chooses the smallest power-of-two bucket size for which fixed overhead is at most maxLatencyFraction of
// the all-reduce time. It fits alpha + beta·bytes to the times of the best algorithms at the smallest and the
// largest bucket size. If shared is true, all ranks share memory.
func limitsFor(w topology.World, l topology.Links, shared bool) bucketLimits {
	if w.Size() == 1 {
		return bucketLimits{maxBucket, maxBucket} // nothing is sent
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
	return bucketLimits{rest / firstBucketDivisor, rest}
}

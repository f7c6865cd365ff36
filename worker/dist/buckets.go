package dist

import (
	"cmp"
	"slices"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
)

// Gradients are divided into about targetBuckets all-reduces, unless that would make them so small that latency
// dominates.
const (
	targetBuckets  = 16
	minBucketBytes = 256 << 10
)

// span is a range of bytes in a packed buffer (see sumPacked) whose elements have one type.
type span struct {
	of         kernels.Type
	start, end int
}

func (s span) in(packed []byte) kernels.Vector {
	return kernels.Vector{Type: s.of, Bytes: packed[s.start:s.end]}
}

// bucketLayout divides the packed gradients of a solver call into all-reduces. It depends only on the parameters, so
// sums are rounded in the same way whether or not they overlap with the backward pass.
type bucketLayout struct {
	params  []*variable // in order of name
	slots   map[*variable]slot
	buckets []span
	bytes   int
}

// slot is the place of a gradient.
type slot struct {
	span
	bucket int
}

// newBucketLayout groups neighboring gradients into buckets. It returns nil if a parameter is listed twice or has a
// gradient of another size.
func newBucketLayout(params []parameter, minBytes int) *bucketLayout {
	b, total := &bucketLayout{slots: make(map[*variable]slot)}, 0
	for _, p := range params {
		b.params, total = append(b.params, p.variable), total+len(p.Data.Bytes)
	}
	limit := max(minBytes, total/targetBuckets)
	for _, t := range packedTypes {
		for _, p := range params {
			if p.Data.Type != t || len(p.grad.Bytes) != len(p.Data.Bytes) {
				continue
			}
			own, last := span{t, b.bytes, b.bytes + len(p.Data.Bytes)}, len(b.buckets)-1
			if last < 0 || b.buckets[last].of != t || own.end-b.buckets[last].start > limit {
				b.buckets, last = append(b.buckets, own), last+1
			}
			b.buckets[last].end, b.bytes = own.end, own.end
			b.slots[p.variable] = slot{own, last}
		}
	}
	if len(b.slots) != len(params) {
		return nil
	}
	return b
}

// holds reports whether b is the layout of params. b may be nil.
func (b *bucketLayout) holds(params []parameter) bool {
	return b != nil && slices.EqualFunc(b.params, params, func(v *variable, p parameter) bool { return v == p.variable })
}

// sum is like sumPacked, with one all-reduce for each bucket. It is collective.
func (b *bucketLayout) sum(c *collective.Comm, params []parameter, weight float64, memory []byte) ([]byte, error) {
	packed := reserve(memory, b.bytes)[:b.bytes]
	for _, p := range params {
		appendScaled(packed[:b.slots[p.variable].start], p.grad, weight)
	}
	for _, bucket := range b.buckets {
		if err := c.AllReduce(bucket.in(packed), kernels.Sum); err != nil {
			return nil, err
		}
	}
	return packed, nil
}

// completionOrder returns the buckets in the order in which the last backward pass completed them.
func (b *bucketLayout) completionOrder() []int {
	order, readyAt := make([]int, len(b.buckets)), make([]int, len(b.buckets))
	for v, s := range b.slots {
		order[s.bucket], readyAt[s.bucket] = s.bucket, max(readyAt[s.bucket], v.readyAt)
	}
	slices.SortStableFunc(order, func(x, y int) int { return cmp.Compare(readyAt[x], readyAt[y]) })
	return order
}

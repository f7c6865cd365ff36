package generate

import (
	"cmp"
	"math"

	"github.com/gorun-ml/gorun/kernels/gemm"
	"github.com/gorun-ml/gorun/kernels/vec"
	"github.com/gorun-ml/gorun/worker/op"
)

// attention is an op.Attention that uses the KV cache. Each row of its operand holds the queries of all heads, then
// the keys of all groups (KV heads), then their values.
type attention struct {
	heads, groups int
	size          int // head dimension
	window        int // sliding window in positions, including the query's own; 0 means unlimited
	offset        int // offset of this layer within a page
	scale         float32
}

func attentionOf(a op.Attention, width, offset int) *attention {
	size := width / a.Heads
	return &attention{
		heads: a.Heads, groups: cmp.Or(a.Groups, a.Heads), size: size, window: a.Window, offset: offset,
		scale: float32(1 / math.Sqrt(float64(size))),
	}
}

// cached returns the cached keys and values of one KV head (group), from sequence position place to the end of that
// position's cache page.
func (a *attention) cached(c *cache, group, place int) (keys, values []float32) {
	n := pageTokens * a.size
	both := c.pages[place/pageTokens].data[a.offset+2*group*n:]
	at := place % pageTokens * a.size
	return both[at:n], both[n+at : 2*n]
}

// store copies this layer's keys and values for the tokens in s from qkv into the request's KV cache.
func (a *attention) store(s span, qkv operand) {
	for r := range s.count {
		row := qkv.row(s.row + r)
		for g := range a.groups {
			keys, values := a.cached(s.cache, g, s.place+r)
			copy(keys[:a.size], row[(a.heads+g)*a.size:])
			copy(values[:a.size], row[(a.heads+a.groups+g)*a.size:])
		}
	}
}

// earliest returns the first sequence position in the sliding window of a query at position place.
func (a *attention) earliest(place int) int {
	if a.window == 0 {
		return 0
	}
	return max(0, place+1-a.window)
}

// attend computes attention for the consecutive tokens in s, reading the KV cache page by page. It handles the
// query heads that share one KV head, whose index is group. Masked positions have weight 0 and do not change the
// sums, so a token's result does not depend on which other tokens are processed with it.
func (a *attention) attend(w *op.Workspace, s span, group int, qkv, out operand) {
	heads := a.heads / a.groups
	queries, width := s.count*heads, heads*a.size
	first, end := a.earliest(s.place), s.place+s.count
	seen := end - first
	floats := w.Floats(queries * (a.size + pagesFor(seen)*pageTokens)) // grows per page rather than per token
	q, scores := floats[:queries*a.size], floats[queries*a.size:]
	for r := range s.count {
		vec.Scale(q[r*width:][:width], qkv.row(s.row + r)[group*width:][:width], a.scale)
	}
	for at := first; at < end; at = nextPage(at) {
		keys, _ := a.cached(s.cache, group, at)
		gemm.Multiply(&w.Product, gemm.Product{
			M: queries, N: min(nextPage(at), end) - at, K: a.size, TransB: true, Alpha: 1,
			A: q, LDA: a.size, B: keys, LDB: a.size, C: scores[at-first:], LDC: seen,
		})
	}
	for i := range queries {
		row, place := scores[i*seen:][:seen], s.place+i/heads
		from, to := a.earliest(place)-first, place+1-first
		clear(row[:from])
		vec.Softmax(row[from:to], row[from:to])
		clear(row[to:])
	}
	sums := q
	clear(sums)
	for at := first; at < end; at = nextPage(at) {
		_, values := a.cached(s.cache, group, at)
		gemm.Multiply(&w.Product, gemm.Product{
			M: queries, N: a.size, K: min(nextPage(at), end) - at, Alpha: 1, Beta: 1,
			A: scores[at-first:], LDA: seen, B: values, LDB: a.size, C: sums, LDC: a.size,
		})
	}
	for r := range s.count {
		copy(out.row(s.row + r)[group*width:], sums[r*width:][:width])
	}
}

func nextPage(place int) int { return (place/pageTokens + 1) * pageTokens }

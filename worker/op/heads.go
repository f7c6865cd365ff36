package op

import (
	"math"
	"time"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/kernels/gemm"
	"github.com/gorun-ml/gorun/kernels/vec"
)

// queries is the number of queries that Attention processes at a time, as one block. Dropout masks in a sliding
// window depend on it, so it must equal dropoutQueries in kernels/cuda/src/attention.cu.
const queries = 64

// heads is an Attention together with the dimensions of its packed query, key and value operand.
type heads struct {
	Attention
	rows, places int
	size         int // head size
	width, step  int // total size of all heads' queries; operand stride between positions
	scale        float32
}

func (a Attention) heads(qkv Shape) heads {
	size := qkv[2] / (a.Heads + 2*a.groups())
	return heads{
		Attention: a, rows: qkv[0], places: qkv[1], size: size, width: a.Heads * size, step: qkv[2],
		scale: float32(1 / math.Sqrt(float64(size))),
	}
}

// maxScores returns the size of the largest score matrix that Attention computes at a time: that of one block of
// queries against all keys.
func (h heads) maxScores() int { return min(queries, h.places) * h.places }

// scratch returns the number of floats of scratch space that attention needs for one block of queries. The space
// holds the additive bias that masks padding, and one query's scores during dropout.
func (h heads) scratch() int { return 2*h.places + dropoutGroup }

// A block is the unit in which Attention is computed: a range of queries of one sample and head, together with the
// keys that any of them attends to.
type block struct {
	first, n     int       // position of the first query, and number of queries
	from, seen   int       // position of the first key, and number of keys
	q, k, v, out int       // offsets of the first query, key and value in the operand, and of the first output
	saved        []float32 // log-sum-exp of each query
	bias         []float32 // -∞ at padding positions and 0 elsewhere; nil if no key is padding

	p   float32   // dropout probability; 0 in evaluation
	key uint64    // dropout key of the sample and head
	row []float32 // scratch space for drop
}

// productTime estimates the time of one matrix multiplication per block, over all samples and heads.
func (h heads) productTime() time.Duration {
	return parallel.Products(h.rows * h.places * h.places * h.width)
}

// clearGroups zeroes the keys, values and queries in the packed tensor qkv, for the key/value head groups with
// indices in [lo, hi). Groups are numbered consecutively over all samples of the batch. The queries are included
// because the backward pass does not write those that attend to no key.
func (h heads) clearGroups(qkv []float32, lo, hi int) {
	groups := h.groups()
	for r := lo / groups; r*groups < hi; r++ {
		first, end := max(lo-r*groups, 0)*h.size, min(hi-r*groups, groups)*h.size
		for place := range h.places {
			row := qkv[(r*h.places+place)*h.step:]
			clear(row[first*(h.Heads/groups) : end*(h.Heads/groups)])
			clear(row[h.width:][first:end])
			clear(row[h.width+groups*h.size:][first:end])
		}
	}
}

// each calls f for every block of queries of the attention heads with indices in [lo, hi). Head i of sample r has
// the index r·Heads + i. The slice scratch must have h.scratch() elements.
func (h heads) each(c *Call, lo, hi int, scratch []float32, f func(block)) {
	groups := h.groups()
	for r := lo / h.Heads; r*h.Heads < hi; r++ {
		b := block{row: scratch[h.places:]}
		end := h.places
		if h.Masked {
			end, b.bias = padding(scratch, c.In[len(c.In)-1].Data[r*h.places:][:h.places])
		}
		var key uint64
		if h.Dropout.P > 0 && c.Draw.Train {
			if samples := h.Dropout.samples(c.Draw); r < len(samples) {
				b.p, key = h.Dropout.P, mix(h.Dropout.key(c.Draw), uint64(samples[r]))
			}
		}
		for i := max(lo-r*h.Heads, 0); i < min(hi-r*h.Heads, h.Heads); i++ {
			for b.first = 0; b.first < h.places; b.first += queries {
				b.n = min(queries, h.places-b.first)
				b.from, _ = h.span(b.first)
				_, to := h.span(b.first + b.n - 1)
				b.seen = max(min(to, end)-b.from, 0)
				b.q = (r*h.places+b.first)*h.step + i*h.size
				b.k = (r*h.places+b.from)*h.step + h.width + i/(h.Heads/groups)*h.size
				b.v = b.k + groups*h.size
				b.out = (r*h.places+b.first)*h.width + i*h.size
				b.saved = c.Saved[(r*h.Heads+i)*h.places+b.first:][:b.n]
				b.key = mix(key, uint64(h.First+i))
				f(b)
			}
		}
	}
}

// padding scans one sequence's key mask, and returns the position at which its trailing padding starts, so that the
// caller can skip it. If there is also padding before that position, it returns an additive attention bias that is
// -Inf there and 0 elsewhere. The first argument provides the memory for the bias.
func padding(room, mask []float32) (end int, bias []float32) {
	end = len(mask)
	for end > 0 && mask[end-1] == 0 {
		end--
	}
	for i, m := range mask[:end] {
		room[i] = 0
		if m == 0 {
			room[i], bias = float32(math.Inf(-1)), room
		}
	}
	return end, bias
}

// span returns the range of positions that a query attends to, ignoring padding.
func (h heads) span(query int) (from, to int) {
	switch {
	case h.Window > 0:
		return max(query+1-h.Window, 0), query + 1
	case h.Causal:
		return 0, query + 1
	}
	return 0, h.places
}

// visible takes the score matrix of the query block b, and returns the scores of the keys that its i-th query may
// attend to. It also returns their offset within the query's row, and zeroes the rest of that row.
func (h heads) visible(scores []float32, b block, i int) (part []float32, from int) {
	row := scores[i*b.seen:][:b.seen]
	from, to := h.span(b.first + i)
	from, to = min(from-b.from, b.seen), min(to-b.from, b.seen)
	clear(row[:from])
	clear(row[to:])
	return row[from:to], from
}

// probabilities fills p with the attention scores of block b, and calls normalise on each query's row to turn it
// into probabilities.
func (h heads) probabilities(w *Workspace, qkv, p []float32, b block, normalise func(i int, row []float32)) {
	gemm.Multiply(&w.Product, gemm.Product{
		M: b.n, N: b.seen, K: h.size, TransB: true, Alpha: h.scale,
		A: qkv[b.q:], LDA: h.step, B: qkv[b.k:], LDB: h.step, C: p, LDC: b.seen,
	})
	for i := range b.n {
		row, from := h.visible(p, b, i)
		if len(row) == 0 {
			continue
		}
		if b.bias != nil {
			vec.Add(row, row, b.bias[b.from+from:])
		}
		normalise(i, row)
	}
}

// dropoutGroup is the number of elements that vec.Dropout processes at a time. It is much slower on a remainder.
const dropoutGroup = 32

// drop applies dropout to a block's scores x and returns the result in dst. It returns x itself if dropout is off.
// Each query has its own random key, so the mask does not depend on the length of the sequence.
func (b block) drop(dst, x []float32) []float32 {
	if b.p == 0 {
		return x
	}
	row := b.row[:(b.seen+dropoutGroup-1)/dropoutGroup*dropoutGroup]
	for i := range b.n {
		copy(row, x[i*b.seen:][:b.seen])
		vec.Dropout(row, row, mix(b.key, uint64(b.first+i)), b.p)
		copy(dst[i*b.seen:][:b.seen], row)
	}
	return dst
}

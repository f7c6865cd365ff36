package op

import (
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/kernels/gemm"
	"github.com/gorun-ml/gorun/kernels/vec"
)

// Attention is multi-head scaled dot-product attention, softmax(q·kᵀ/√d)·v, with heads of size d (Vaswani et al.
// 2017). Its operand has shape batch × T × (Heads + 2·Groups)·d. At each of the T positions it holds the queries of
// all heads, then the keys, then the values. The result has shape batch × T × Heads·d. A position whose keys are
// all masked gets zeros.
//
// Neither pass materializes the T × T score matrix. Both process one block of queries at a time. The forward pass
// saves each query's log-sum-exp, from which the backward pass recomputes the probabilities (Dao et al. 2022,
// FlashAttention).
type Attention struct {
	Heads  int
	Causal bool // a position does not attend to later positions
	Groups int  // key-value heads for grouped-query attention (Ainslie et al. 2023); 0 means Heads
	Window int  // sliding window size, including the position itself; requires Causal; 0 means no limit
	Masked bool // there is a second operand, a batch × T key mask that is 0 at padding

	Dropout Dropout // applied to the attention probabilities if its P is above 0
	First   int     // index of this tensor-parallel shard's first head, on which the dropout masks depend
}

// Shape returns the result's shape: batch × sequence length × (Heads · head size).
func (a Attention) Shape(in []Shape) (Shape, error) {
	operands := 1
	if a.Masked {
		operands++
	}
	switch {
	case a.Heads < 1 || a.Groups < 0 || a.Heads%a.groups() != 0:
		return nil, fmt.Errorf("attention with %d heads in %d groups: want at least 1 head, and equal groups", a.Heads, a.Groups)
	case a.Window < 0 || a.Window > 0 && !a.Causal:
		return nil, fmt.Errorf("attention with a window of %d: want 0, or a positive window with Causal", a.Window)
	case len(in) != operands || len(in[0]) != 3 || in[0][2]%(a.Heads+2*a.groups()) != 0:
		return nil, fmt.Errorf("attention of %v with %d heads: want batch × sequence × (%d · head size), "+
			"and a mask only if Masked is set", in, a.Heads, a.Heads+2*a.groups())
	case a.Masked && !in[1].Equal(in[0][:2]):
		return nil, fmt.Errorf("attention of %v: want a mask of batch × sequence", in)
	}
	if a.Dropout.P != 0 {
		if _, err := a.Dropout.Shape(in[:1]); err != nil {
			return nil, err
		}
	}
	return Shape{in[0][0], in[0][1], a.heads(in[0]).width}, nil
}

func (a Attention) groups() int {
	if a.Groups == 0 {
		return a.Heads
	}
	return a.Groups
}

// Saved returns the number of values that Run saves for the backward pass: one log-sum-exp per row, head and
// position.
func (a Attention) Saved(in []Shape) int { return in[0][0] * a.Heads * in[0][1] }

// Backward returns the gradient computation for attention, which reads the operands and the log-sum-exp values that
// Run saved.
func (a Attention) Backward([]Shape) Backward {
	if a.Masked {
		return Backward{[]Step{{attentionGradient(a), []Ref{0, Result, Given, 1}}}, []int{0, None}}
	}
	return Backward{[]Step{{attentionGradient(a), []Ref{0, Result, Given}}}, []int{0}}
}

// Run computes attention on the CPU, with two matrix multiplications per block of queries.
func (a Attention) Run(c *Call) {
	h := a.heads(c.In[0].Shape)
	parallel.For(h.rows*h.Heads, 2*h.productTime(), bind(h, c), attend)
}

// attend computes attention for the heads with indices in [lo, hi). Head i of sample r has the index r·Heads + i.
func attend(c bound[heads], t *parallel.Thread, lo, hi int) {
	h, w := c.op, c.workspace(t)
	floats := w.Floats(h.maxScores() + h.scratch())
	qkv, p := c.In[0].Data, floats[:h.maxScores()]
	h.each(c.Call, lo, hi, floats[h.maxScores():], func(b block) {
		out := c.Out.Data[b.out:]
		if b.seen == 0 {
			for i := range b.n {
				clear(out[i*h.width:][:h.size])
			}
			clear(b.saved)
			return
		}
		h.probabilities(w, qkv, p, b, func(i int, row []float32) {
			if b.bias != nil && math.IsInf(float64(vec.Max(row)), -1) {
				b.saved[i] = 0
				clear(row)
				return
			}
			b.saved[i] = vec.Softmax(row, row)
		})
		gemm.Multiply(&w.Product, gemm.Product{
			M: b.n, N: h.size, K: b.seen, Alpha: 1,
			A: b.drop(p, p), LDA: b.seen, B: qkv[b.v:], LDB: h.step, C: out, LDC: h.width,
		})
	})
}

// attentionGradient computes the gradient of the packed queries, keys and values in one pass. Its second operand is
// the forward result, of which it reads only the saved data.
type attentionGradient Attention

func (attentionGradient) Shape(in []Shape) (Shape, error) { return in[0], nil }

func (attentionGradient) Backward(in []Shape) Backward { return constant(in) }

func (a attentionGradient) Run(c *Call) {
	h := Attention(a).heads(c.In[0].Shape)
	parallel.For(h.rows*h.groups(), 5*h.productTime(), bind(h, c), attendBackward)
}

// attendBackward computes the attention gradient for the key/value head groups with indices in [lo, hi). Groups are
// numbered consecutively over all samples of the batch. The query heads of a group add to the gradients of the same
// keys and values, so one thread computes them all.
func attendBackward(c bound[heads], t *parallel.Thread, lo, hi int) {
	h, w := c.op, c.workspace(t)
	room := h.maxScores()
	floats := w.Floats(2*room + h.scratch())
	p, s := floats[:room], floats[room:2*room]
	qkv, to := c.In[0].Data, c.Out.Data
	h.clearGroups(to, lo, hi)
	perGroup := h.Heads / h.groups()
	h.each(c.Call, lo*perGroup, hi*perGroup, floats[2*room:], func(b block) {
		if b.seen == 0 {
			return
		}
		h.probabilities(w, qkv, p, b, func(i int, row []float32) { vec.ExpShifted(row, row, b.saved[i]) })
		g := c.In[2].Data[b.out:]
		gemm.Multiply(&w.Product, gemm.Product{
			M: b.seen, N: h.size, K: b.n, TransA: true, Alpha: 1, Beta: 1,
			A: b.drop(s, p), LDA: b.seen, B: g, LDB: h.width, C: to[b.v:], LDC: h.step,
		})
		gemm.Multiply(&w.Product, gemm.Product{
			M: b.n, N: b.seen, K: h.size, TransB: true, Alpha: 1,
			A: g, LDA: h.width, B: qkv[b.v:], LDB: h.step, C: s, LDC: b.seen,
		})
		b.drop(s, s)
		for i := range b.n {
			if row, from := h.visible(s, b, i); len(row) > 0 {
				vec.SoftmaxGradient(row, p[i*b.seen+from:], row)
			}
		}
		gemm.Multiply(&w.Product, gemm.Product{
			M: b.seen, N: h.size, K: b.n, TransA: true, Alpha: h.scale, Beta: 1,
			A: s, LDA: b.seen, B: qkv[b.q:], LDB: h.step, C: to[b.k:], LDC: h.step,
		})
		gemm.Multiply(&w.Product, gemm.Product{
			M: b.n, N: h.size, K: b.seen, Alpha: h.scale,
			A: s, LDA: b.seen, B: qkv[b.k:], LDB: h.step, C: to[b.q:], LDC: h.step,
		})
	})
}

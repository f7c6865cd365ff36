package translate

import (
	"math"
	"slices"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/kernels/gemm"
	"github.com/gorun-ml/gorun/kernels/vec"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// An attentionPattern is attention as exporters spell it out, with optional steps in brackets:
//
//	MatMul(q, kᵀ) → [Mul or Div by a scalar] → [Add a mask] → Softmax → [Where(IsNaN, 0)] → MatMul(·, v)
//
// Only the pattern itself reads its intermediate results.
type attentionPattern struct {
	nodes          []*onnx.Node // in order
	scale, softmax *onnx.Node
	mask, fill     string // empty if the step is absent
}

// attentionPatterns returns the pattern that each node belongs to, if any. Training translates the nodes one by one,
// because it needs their gradients.
func (g *graph) attentionPatterns() map[*onnx.Node]*attentionPattern {
	found := make(map[*onnx.Node]*attentionPattern)
	for i := range g.model.Nodes {
		n := &g.model.Nodes[i]
		if g.training || n.Op != "MatMul" || len(n.In) != 2 || found[n] != nil {
			continue
		}
		p := g.attentionFrom(i)
		if p == nil || slices.ContainsFunc(p.nodes, func(n *onnx.Node) bool { return found[n] != nil }) {
			continue
		}
		for _, n := range p.nodes {
			found[n] = p
		}
	}
	return found
}

// attentionFrom returns the pattern that begins with the MatMul at index first, or nil.
func (g *graph) attentionFrom(first int) *attentionPattern {
	p := &attentionPattern{nodes: []*onnx.Node{&g.model.Nodes[first]}}
	result := func() string { return p.nodes[len(p.nodes)-1].Out[0] }
	next := func(operator string, operands int) *onnx.Node {
		n := g.reader(result(), operator)
		if n == nil || len(n.In) != operands || len(n.Out) != 1 || n.In[0] != result() && operator != "Add" {
			return nil
		}
		p.nodes = append(p.nodes, n)
		return n
	}
	if p.scale = next("Mul", 2); p.scale == nil {
		p.scale = next("Div", 2)
	}
	scores := result()
	if add := next("Add", 2); add != nil {
		p.mask = add.In[1-slices.Index(add.In, scores)]
	}
	if p.softmax = next("Softmax", 1); p.softmax == nil {
		return nil
	}
	weights := result()
	if where := g.readers[weights]; g.uses[weights] == 2 && where != nil && where.Op == "Where" && len(where.In) == 3 {
		later := g.model.Nodes[first:]
		at := slices.IndexFunc(later, func(n onnx.Node) bool { return n.Out[0] == where.In[0] })
		if at < 0 || later[at].Op != "IsNaN" || !slices.Equal(later[at].In, []string{weights}) || g.uses[where.In[0]] != 1 || where.In[2] != weights {
			return nil
		}
		p.nodes, p.fill = append(p.nodes, &later[at], where), where.In[1]
	}
	if next("MatMul", 2) == nil {
		return nil
	}
	return p
}

// fuseAttention translates the pattern as one kernel, which never holds more than a block of one head's scores. It
// does nothing if the operands' types or shapes don't suit that kernel.
func (g *graph) fuseAttention(p *attentionPattern) error {
	first, last := p.nodes[0], p.nodes[len(p.nodes)-1]
	names := []string{first.In[0], first.In[1], last.In[1]}
	if p.mask != "" {
		names = append(names, p.mask)
	}
	in, shapes := make([]Value, len(names)), make([]op.Shape, len(names))
	for i, name := range names {
		v, ok := g.values[name]
		if !ok && i == 3 { // a constant mask; other constants are weights, which are faster when packed
			v, _ = g.value(name)
		}
		if v.Type != onnx.Float32 || v.Held != Float || v.Shape.Size() == 0 {
			return nil
		}
		in[i], shapes[i] = v, v.Shape
	}
	a, ok := newFusedAttention(shapes)
	if !ok || !g.attentionConstants(p, len(shapes[0]), &a) {
		return nil
	}
	ties, rank := fromTheEnd(shapes), len(shapes[0])
	ties[0][rank-1], ties[1][rank-2], ties[1][rank-1], ties[2][rank-2] = free, free, free, free
	if p.mask != "" {
		ties[3][len(ties[3])-1] = free
	}
	out := Value{Type: onnx.Float32, Shape: append(slices.Clone(shapes[0][:rank-1]), a.width)}
	v, err := g.compute("attention", out, ties, a.run, in...)
	for _, n := range p.nodes {
		g.done[n] = true
	}
	return g.result(last, v, err)
}

// attentionConstants sets a's scale and fill. It reports whether they are constant scalars, and whether the softmax is
// over the last of the scores' rank axes.
func (g *graph) attentionConstants(p *attentionPattern, rank int, a *fusedAttention) bool {
	ok := true
	scalar := func(name string) float32 {
		v, err := g.value(name)
		if err != nil || v.Type != onnx.Float32 || len(v.data) != 1 || len(v.Shape) > rank {
			ok = false
			return 1
		}
		return v.data[0]
	}
	if p.scale != nil {
		if a.scale = scalar(p.scale.In[1]); p.scale.Op == "Div" {
			a.scale = 1 / a.scale
		}
	}
	if a.replace = p.fill != ""; a.replace {
		a.fill = scalar(p.fill)
	}
	axis := integer(p.softmax, "axis", -1)
	if g.model.Set("") < 13 {
		axis = integer(p.softmax, "axis", 1)
	}
	return ok && a.scale != 0 && (axis == -1 || axis == rank-1)
}

// fusedAttention computes softmax(scale·q·kᵀ + mask)·v for each head. Per head, q is (queries, depth), kᵀ is
// (depth, keys), and v is (keys, width).
type fusedAttention struct {
	heads                       op.Shape // the leading axes
	queries, depth, keys, width int
	mask                        []int // the mask's strides along the heads, queries and keys, or nil
	scale                       float32
	replace                     bool // a NaN weight, as in a row whose keys are all masked, becomes fill
	fill                        float32
}

// newFusedAttention returns the kernel for the shapes of q, kᵀ, v and an optional mask. It reports false if anything
// but the mask would have to be broadcast.
func newFusedAttention(in []op.Shape) (a fusedAttention, ok bool) {
	q, k, v := in[0], in[1], in[2]
	n := len(q) - 2
	if n < 1 || len(k) != n+2 || len(v) != n+2 || !k[:n].Equal(q[:n]) || !v[:n].Equal(q[:n]) || k[n] != q[n+1] || v[n] != k[n+1] {
		return a, false
	}
	a = fusedAttention{heads: q[:n], queries: q[n], depth: k[n], keys: v[n], width: v[n+1], scale: 1}
	if len(in) == 3 {
		return a, true
	}
	scores := append(slices.Clone(q[:n+1]), a.keys)
	if both, err := common(scores, in[3]); err != nil || !both.Equal(scores) {
		return a, false
	}
	a.mask = strides(in[3], scores)
	return a, a.mask[n+1] == 1
}

// queryBlock is the number of queries whose scores are computed together, so that they stay in the L2 cache.
const queryBlock = 128

func (a fusedAttention) run(c *op.Call) {
	blocks := a.heads.Size() * ((a.queries + queryBlock - 1) / queryBlock)
	work := parallel.Products(a.heads.Size() * a.queries * a.keys * (a.depth + a.width))
	parallel.For(blocks, work, c, a.runBlocks)
}

// runBlocks computes the blocks of queries [lo, hi), which are numbered head by head.
func (a fusedAttention) runBlocks(c *op.Call, t *parallel.Thread, lo, hi int) {
	w := parallel.Scratch(t, c.Work)
	scores, perHead := w.Floats(min(queryBlock, a.queries)*a.keys), (a.queries+queryBlock-1)/queryBlock
	for block := lo; block < hi; block++ {
		head, from := block/perHead, block%perHead*queryBlock
		n, query := min(queryBlock, a.queries-from), head*a.queries+from
		gemm.Multiply(&w.Product, gemm.Product{
			M: n, N: a.keys, K: a.depth, Alpha: a.scale,
			A: c.In[0].Data[query*a.depth:], LDA: a.depth, B: c.In[1].Data[head*a.depth*a.keys:], LDB: a.keys, C: scores, LDC: a.keys,
		})
		for i := range n {
			row := scores[i*a.keys:][:a.keys]
			if a.mask != nil {
				vec.Add(row, row, c.In[3].Data[a.maskOffset(head, from+i):][:a.keys])
			}
			vec.Softmax(row, row)
			if a.replace && math.IsNaN(float64(row[0])) { // the whole row was divided by NaN
				for k := range row {
					row[k] = a.fill
				}
			}
		}
		gemm.Multiply(&w.Product, gemm.Product{
			M: n, N: a.width, K: a.keys, Alpha: 1,
			A: scores, LDA: a.keys, B: c.In[2].Data[head*a.keys*a.width:], LDB: a.width, C: c.Out.Data[query*a.width:], LDC: a.width,
		})
	}
}

// maskOffset returns where the mask's row for a query of a head begins.
func (a fusedAttention) maskOffset(head, query int) int {
	at := query * a.mask[len(a.heads)]
	for i, size := range slices.Backward(a.heads) {
		at, head = at+head%size*a.mask[i], head/size
	}
	return at
}

package generate

import (
	"github.com/gorun-ml/gorun/kernels/gemm"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

// An engine runs the model's forward pass on a batch in which each row is one token. The forward pass is compiled
// for a single token, and the engine gives each of its tensors room for all rows, stored consecutively. Matrix
// multiplications process all rows together, so the weights are read from memory only once. Other operators process
// one row at a time, so their shapes never change.
type engine struct {
	*code
	mostRows       int
	arena          []float32
	tokens, places []float32 // by row
	instructions   []instruction
	pool           pool
	team           *threadPool
	work           []op.Workspace // by thread

	rows  int
	spans []span

	// The thread pool's current work and its job functions, which are created once so that a step does not
	// allocate.
	product           gemm.Product
	columns           int // columns of product per task
	current           *instruction
	multiply, attends func(part, thread int)
}

// An instruction is one operator call of the model's program, bound to the engine's buffers for its operands and
// result.
type instruction struct {
	op    op.Op
	layer *attention // nil unless op is attention
	in    []operand
	out   operand
	call  op.Call
}

// An operand is a tensor with one row per token of the batch. The field step is the stride between rows, in
// elements. A constant has stride 0, so all rows share it.
type operand struct {
	data       []float32
	size, step int
}

func (o operand) row(r int) []float32 { return o.data[r*o.step:][:o.size:o.size] }

// A span is a range of batch rows that hold consecutive tokens of one request. The field row is its first batch
// row, and place is that token's position in the request's sequence.
type span struct {
	cache             *cache
	row, place, count int
}

// spanRows is the maximum length of a span. It limits the memory for attention scores.
const spanRows = 16

func newEngine(c *code, l limits, threads int) *engine {
	rows := l.streams + l.chunk
	e := &engine{
		code: c, mostRows: rows, arena: make([]float32, c.Arena*rows), tokens: make([]float32, rows), places: make([]float32, rows),
		pool: pool{size: c.pageSize, head: c.headSize, most: l.pages, spare: l.spare, index: make(map[prefix][]*page)},
		team: newThreadPool(threads), work: make([]op.Workspace, threads),
	}
	for i := range e.work {
		e.work[i].Product.FewRows = true
	}
	for i, from := range c.Code {
		to := instruction{op: from.Op, layer: c.layers[i], out: e.operand(from.Out)}
		to.call = op.Call{Out: op.View{Shape: c.Tensors[from.Out].Shape}, Saved: make([]float32, from.Saved.Len), Work: &e.work[0]}
		for _, v := range from.In {
			to.in, to.call.In = append(to.in, e.operand(v)), append(to.call.In, op.View{Shape: c.Tensors[v].Shape})
		}
		e.instructions = append(e.instructions, to)
	}
	e.multiply = func(part, thread int) {
		first := part * e.columns
		gemm.Multiply(&e.work[thread].Product, e.product.Columns(first, min(first+e.columns, e.product.N)))
	}
	e.attends = func(part, thread int) {
		i := e.current
		i.layer.attend(&e.work[thread], e.spans[part%len(e.spans)], part/len(e.spans), i.in[0], i.out)
	}
	return e
}

func (e *engine) operand(v program.Value) operand {
	t := &e.Tensors[v]
	size := t.Shape.Size()
	switch {
	case t.Place == program.Constant:
		return operand{t.Data, size, 0}
	case t.Root == e.token:
		return operand{e.tokens, 1, 1}
	case t.Root == e.place:
		return operand{e.places, 1, 1}
	}
	return operand{e.arena[t.Offset*e.mostRows:][:size*e.mostRows], size, size}
}

// add queues tokens[first:end] of one request for the next forward pass, one batch row per token. It extends the
// request's KV cache c to hold them.
func (e *engine) add(c *cache, tokens []int, first, end int) {
	e.pool.extend(c, tokens[:end])
	for place := first; place < end; place++ {
		if (place-first)%spanRows == 0 {
			e.spans = append(e.spans, span{c, e.rows, place, min(spanRows, end-place)})
		}
		e.tokens[e.rows], e.places[e.rows] = float32(tokens[place]), float32(place)
		e.rows++
	}
}

// run executes one forward pass over the rows queued by add, and stores their keys and values in the KV caches. The
// argument wanted is the number of rows, from the start of the batch, that need logits. It must not split the rows
// of one call to add. The remaining rows only fill the KV cache, so their computation stops at the last attention
// layer.
func (e *engine) run(wanted int) {
	for at := range e.instructions {
		i := &e.instructions[at]
		if i.layer == nil {
			e.apply(i)
			continue
		}
		for _, s := range e.spans {
			i.layer.store(s, i.in[0])
		}
		if at == e.lastLayer {
			e.rows = wanted
			for len(e.spans) > 0 && e.spans[len(e.spans)-1].row >= wanted {
				e.spans = e.spans[:len(e.spans)-1]
			}
		}
		e.current = i
		e.team.each(len(e.spans)*i.layer.groups, e.attends)
	}
	e.rows, e.spans = 0, e.spans[:0]
}

// logits returns a row's logits from the last run. The caller may overwrite them.
func (e *engine) logits(row int) []float32 { return e.operand(e.output).row(row) }

func (e *engine) apply(i *instruction) {
	linear, isLinear := i.op.(op.Linear)
	for r := range e.rows {
		for j, o := range i.in {
			i.call.In[j].Data = o.row(r)
		}
		i.call.Out.Data = i.out.row(r)
		if isLinear && i.in[0].step > 0 && i.in[1].step == 0 && (!linear.Bias || i.in[2].step == 0) {
			e.product = linear.Product(&i.call)
			e.product.M, e.product.A, e.product.C = e.product.M*e.rows, i.in[0].data, i.out.data
			e.columns = partColumns(&e.product, len(e.work))
			e.team.each((e.product.N+e.columns-1)/e.columns, e.multiply)
			return
		}
		i.op.Run(&i.call)
	}
}

// partColumns returns how many output columns of the matrix multiplication p each thread computes. It is a multiple
// of the tile size, and large enough to justify waking a thread.
func partColumns(p *gemm.Product, threads int) int {
	const tile, worth = 48, 1 << 16
	columns := max((p.N+threads-1)/threads, worth/(p.M*p.K), 1)
	return (columns + tile - 1) / tile * tile
}

package generate

import (
	"github.com/gorun-ml/gorun/internal/sys/parallel"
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
	threads        int
	work           workspace // of the thread that calls run

	rows  int
	spans []span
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

// spanRows is the maximum number of consecutive tokens of one request whose attention is computed together (see
// span). It limits the memory for attention scores.
const spanRows = 16

func newEngine(c *code, l limits, threads int) *engine {
	rows := l.streams + l.chunk
	e := &engine{
		code: c, mostRows: rows, arena: make([]float32, c.Arena*rows), tokens: make([]float32, rows), places: make([]float32, rows),
		pool:    pool{size: c.pageSize, head: c.headSize, most: l.pages, spare: l.spare, index: make(map[prefix][]*page)},
		threads: threads,
	}
	for i, from := range c.Code {
		to := instruction{op: from.Op, layer: c.layers[i], out: e.operand(from.Out)}
		to.call = op.Call{Out: op.View{Shape: c.Tensors[from.Out].Shape}, Saved: make([]float32, from.Saved.Len), Work: e.workspace(nil)}
		for _, v := range from.In {
			to.in, to.call.In = append(to.in, e.operand(v)), append(to.call.In, op.View{Shape: c.Tensors[v].Shape})
		}
		e.instructions = append(e.instructions, to)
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
		e.attend(i)
	}
	e.rows, e.spans = 0, e.spans[:0]
}

// logits returns a row's logits from the last run. The caller may overwrite them.
func (e *engine) logits(row int) []float32 { return e.operand(e.output).row(row) }

// A workspace is one thread's scratch memory. It is a distinct type so that the shared thread pool keeps it apart
// from the scratch memory of other packages, which use different settings for matrix multiplication.
type workspace struct{ op op.Workspace }

// workspace returns the scratch memory of thread t.
func (e *engine) workspace(t *parallel.Thread) *op.Workspace {
	w := &parallel.Scratch(t, &e.work).op
	w.Product.FewRows = true
	return w
}

// A task is an instruction that the engine divides among threads.
type task struct {
	*engine
	*instruction
}

// attend runs the attention instruction i for all tokens of the batch. It divides the work among threads by KV head
// and by run of consecutive tokens (see span).
func (e *engine) attend(i *instruction) {
	pairs := 0 // of a query and a key
	for _, s := range e.spans {
		pairs += (s.count + readRows) * (s.place + s.count - i.layer.earliest(s.place))
	}
	work := parallel.Products(2 * pairs * i.layer.heads * i.layer.size)
	parallel.ForThreads(e.threads, len(e.spans)*i.layer.groups, work, task{e, i}, func(a task, t *parallel.Thread, lo, hi int) {
		for part := lo; part < hi; part++ {
			a.layer.attend(a.workspace(t), a.spans[part%len(a.spans)], part/len(a.spans), a.in[0], a.out)
		}
	})
}

// readRows is the cost of reading a matrix from memory, expressed as the number of rows that could be multiplied by
// the matrix in the same time. It is used to estimate work when dividing it among threads.
const readRows = 4

// apply runs an instruction other than attention on all rows.
func (e *engine) apply(i *instruction) {
	quantized, isQuantized := i.op.(int8Linear)
	linear, isLinear := i.op.(op.Linear)
	for r := range e.rows {
		for j, o := range i.in {
			i.call.In[j].Data = o.row(r)
		}
		i.call.Out.Data = i.out.row(r)
		switch {
		case isQuantized && i.in[0].step > 0:
			i.call.In[0].Data, i.call.Out.Data = i.in[0].data[:e.rows*i.in[0].step], i.out.data[:e.rows*i.out.step]
			quantized.multiply(&i.call, e.threads)
			return
		case isLinear && i.in[0].step > 0 && i.in[1].step == 0 && (!linear.Bias || i.in[2].step == 0):
			p := linear.Product(&i.call)
			p.M, p.A, p.C = p.M*e.rows, i.in[0].data, i.out.data
			e.multiply(p)
			return
		}
		i.op.Run(&i.call)
	}
}

// multiply computes the matrix multiplication p in parallel. Each thread gets an equal number of the result's
// columns, rounded up to a multiple of the tile width.
func (e *engine) multiply(p gemm.Product) {
	const tile = 48
	type product struct {
		*engine
		gemm.Product
		width int
	}
	width := ((p.N+e.threads-1)/e.threads + tile - 1) / tile * tile
	work := parallel.Products((p.M + readRows) * p.K * p.N)
	parallel.ForThreads(e.threads, (p.N+width-1)/width, work, product{e, p, width}, func(p product, t *parallel.Thread, lo, hi int) {
		gemm.Multiply(&p.workspace(t).Product, p.Columns(lo*p.width, min(hi*p.width, p.N)))
	})
}

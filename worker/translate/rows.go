package translate

import (
	"slices"
	"unsafe"

	"github.com/gorun-ml/gorun/internal/sys/ram"
	"github.com/gorun-ml/gorun/worker/op"
)

// A rowLayout describes where the batch dimension is in a value's memory. It is used to prove from the graph that a
// program computes each row (sample) independently. Only such a program may batch the requests of different
// clients.
//
// A rowLayout with the value n means that the tensor can be viewed as n × rows × …, with row r at index r of the
// second dimension:
//
//	first      rows × …          as in the inputs
//	n          n × rows × …      as after a transposition
//
// A reshape does not change the layout. An operator "ties" an axis of an operand to an axis of its result if index
// i of the result depends only on index i of the operand. Rows stay independent along a tied axis, and are mixed
// along any other axis.
type rowLayout int

const (
	nowhere rowLayout = 0  // the value is the same for all rows
	first   rowLayout = 1  // the batch is the first axis
	mixed   rowLayout = -1 // the value mixes several rows
)

// free marks an operand's axis that has no index-for-index counterpart in the result, so that the operator mixes
// elements along it (see rowLayout).
const free = -1

// constant records a constant tensor that the graph combines with the rows of a batch. For the rows to be
// independent of their batch, the tensor must be the same for every row and every batch size.
type constant struct {
	data  []float32
	apart int // number of contiguous elements that belong to one row
	count int
}

// resultRows returns where the batch dimension is in the result of operator o, or mixed if the operator combines
// different rows.
func (g *graph) resultRows(o op.Op, out op.Shape, ties [][]int, in []Value) rowLayout {
	at := nowhere
	join := func(p rowLayout) {
		switch {
		case at == nowhere:
			at = p
		case p != at:
			at = mixed
		}
	}
	_, alias := o.(op.Alias)
	for i, v := range in {
		switch {
		case v.rows == nowhere:
		case v.rows == mixed, alias:
			join(v.rows)
		case ties == nil:
			join(mixed)
		default:
			join(g.follow(v, out, ties[i]))
		}
	}
	if at <= nowhere {
		return at
	}
	for i, v := range in {
		if v.isConstant() && !g.alike(v, out, at, ties[i]) {
			return mixed
		}
	}
	return at
}

// apart reports whether the first dimension of v is the batch, and each row depends only on the same row of the
// inputs.
func (g *graph) apart(v Value) bool {
	return v.rows == first && len(v.Shape) > 0 && v.Shape[0] == g.rows
}

// follow returns where the batch dimension of operand v ends up in a result of shape out. The slice ties maps each
// axis of v to an axis of the result.
func (g *graph) follow(v Value, out op.Shape, ties []int) rowLayout {
	a, within := g.axis(v.Shape, v.rows)
	if a < 0 || a >= len(ties) || ties[a] == free || out[ties[a]] != v.Shape[a] {
		return mixed
	}
	return rowLayout(out[:ties[a]].Size() * within)
}

// axis returns the axis of shape s that contains the batch dimension, whose position in memory is p, or -1 if no
// single axis does. A reshape may have merged the batch with other dimensions into that axis. The result within is
// the total size of the merged dimensions that precede the batch.
func (g *graph) axis(s op.Shape, p rowLayout) (axis, within int) {
	before := 1
	for a, d := range s {
		if int(p)*g.rows <= before*d {
			if int(p)%before == 0 && (before*d)%(int(p)*g.rows) == 0 {
				return a, int(p) / before
			}
			return -1, 0
		}
		before *= d
	}
	return -1, 0
}

// alike reports whether the constant operand v contributes the same values to every row (sample) of a result. The
// result has shape out, and p locates its batch dimension. If so, alike also records v for SameRows to compare.
func (g *graph) alike(v Value, out op.Shape, p rowLayout, ties []int) bool {
	axis, within := g.axis(out, p)
	a := slices.Index(ties, axis)
	width := len(v.data) / max(v.Shape.Size(), 1)
	if axis < 0 || a < 0 || a >= len(v.Shape) || v.Shape[a] != out[axis] {
		g.counted = append(g.counted, constant{data: v.data, count: 1})
		return true
	}
	row := v.Shape[a+1:].Size() * width * out[axis] / within / g.rows
	for at := 0; at+row <= len(v.data); at += row {
		if base := at / row / g.rows * g.rows * row; !same(v.data[at:at+row], v.data[base:base+row]) {
			return false
		}
	}
	g.counted = append(g.counted, constant{data: v.data, apart: row, count: g.rows})
	return true
}

// withinRows reports whether a kernel that copies from its first operand at constant indices keeps the rows of a
// batch independent. It does if each result row reads only its own operand row, and all rows read the same offsets.
// An example is indexing a mask by row and position. withinRows also returns those offsets.
func (g *graph) withinRows(run func(c *op.Call), out Value, in []Value) (places []float32, ok bool) {
	x, size := in[0].stored(), out.stored().Size()
	if in[0].rows != first || size%g.rows != 0 || slices.ContainsFunc(in[1:], func(v Value) bool { return !v.isConstant() }) {
		return nil, false
	}
	if err := ram.Check(4 * int64(x.Size()+size)); err != nil {
		panic(err) // see allocate
	}
	numbered := slices.Clone(in)
	numbered[0].data = memory(in[0].Shape.Size(), in[0].Held)
	enumerate(numbered[0].data)
	places = compute(&kernel{run: run}, out, numbered)
	from, each, row := bits(places), size/g.rows, uint32(x.Size()/g.rows)
	for i, place := range from {
		if there := from[i%each]; there == 0 || there > row || place != there+uint32(i/each)*row {
			return nil, false
		}
	}
	return places[:each], true
}

// same compares a and b bitwise, because constants may contain NaN.
func same(a, b []float32) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0] || slices.Equal(bits(a), bits(b)))
}

func bits(x []float32) []uint32 {
	return unsafe.Slice((*uint32)(unsafe.Pointer(unsafe.SliceData(x))), len(x))
}

// SameRows reports whether p and q, two translations of a graph for different batch sizes, give the same output for
// any one row (sample). That is the case if no constant depends on the batch size.
func (p *Program) SameRows(q *Program) bool { return sameRows(p.counted, q.counted) }

func sameRows(p, q []constant) bool {
	return slices.EqualFunc(p, q, func(a, b constant) bool {
		if a.apart == 0 || b.apart == 0 {
			return a.apart == b.apart && same(a.data, b.data)
		}
		if a.apart != b.apart || len(a.data)/a.count != len(b.data)/b.count {
			return false
		}
		for i, j := 0, 0; i < len(a.data); i, j = i+a.apart*a.count, j+b.apart*b.count {
			if !same(a.data[i:i+a.apart], b.data[j:j+b.apart]) {
				return false
			}
		}
		return true
	})
}

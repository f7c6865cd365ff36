package translate

import (
	"slices"
	"unsafe"

	"github.com/gorun-ml/gorun/worker/op"
)

// Rows of a batch come from different clients, so that a program has to keep them apart, or it must
// not be given more than one client's. What follows proves it from the graph.
//
// Row r of a value has the numbers whose position, divided by all that lies within a row and by
// nothing else, leaves r. A place says how many times all rows come one after the other:
//
//	first      rows × …          as in the inputs
//	n          n × rows × …      as after a transposition
//
// It stays the same when a shape changes. Operators tie axes of their operands to axes of the
// result: place i of the one hangs from place i of the other alone. Rows that lie along a tied
// axis stay apart; along any other one they meet.
type place int

const (
	nowhere place = 0  // the same for all rows
	first   place = 1  // the first axis
	mixed   place = -1 // rows have met
)

// free marks an axis that is tied to none.
const free = -1

// constant is a constant that rows meet. It has to be the same for each row, and for any number of
// rows.
type constant struct {
	data  []float32
	apart int // so many numbers of one row lie side by side, before those of the next
	count int
}

// meet is where the rows of the result are.
func (g *graph) meet(o op.Op, out op.Shape, ties [][]int, in []Value) place {
	at := nowhere
	join := func(p place) {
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

// apart reports whether each row of v, its first dimension, hangs from that row of the inputs alone.
func (g *graph) apart(v Value) bool {
	return v.rows == first && len(v.Shape) > 0 && v.Shape[0] == g.rows
}

// follow is where the rows of v are in a result of shape out.
func (g *graph) follow(v Value, out op.Shape, ties []int) place {
	a, within := g.axis(v.Shape, v.rows)
	if a < 0 || a >= len(ties) || ties[a] == free || out[ties[a]] != v.Shape[a] {
		return mixed
	}
	return place(out[:ties[a]].Size() * within)
}

// axis is the axis of s that has all rows, and how often they come in it.
func (g *graph) axis(s op.Shape, p place) (axis, within int) {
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

// alike reports whether constant v is the same for all rows, which are at p in a result of shape
// out, and notes what it is.
func (g *graph) alike(v Value, out op.Shape, p place, ties []int) bool {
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

// withinRows reports whether a kernel that copies from its first operand, at constant places, takes the
// same places of each row for that row. So masks are indexed by row and position. They are returned.
func (g *graph) withinRows(run func(c *op.Call), out Value, in []Value) (places []float32, ok bool) {
	x, size := in[0].stored(), out.stored().Size()
	if in[0].rows != first || size%g.rows != 0 || slices.ContainsFunc(in[1:], func(v Value) bool { return !v.isConstant() }) {
		return nil, false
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

// same compares bits: constants may have a NaN.
func same(a, b []float32) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0] || slices.Equal(bits(a), bits(b)))
}

func bits(x []float32) []uint32 {
	return unsafe.Slice((*uint32)(unsafe.Pointer(unsafe.SliceData(x))), len(x))
}

// SameRows reports whether p and q, for other numbers of rows, compute the same of each row: whether
// no constant hangs from how many there are.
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

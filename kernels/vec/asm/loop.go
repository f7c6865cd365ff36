package main

import (
	"fmt"

	"github.com/mmcloughlin/avo/attr"
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// A place is the position of a SIMD vector within one iteration of an unrolled loop. i is the vector's index, and
// cut is true for the partial vector at the end of the array.
type place struct {
	i   int
	cut bool
}

// label returns a unique label.
func (w *writer) label(name string) string {
	w.labels++
	return fmt.Sprintf("%s_%d", name, w.labels)
}

// loop emits body for all n elements, one vector at a time. It is unrolled unroll times while enough elements
// remain.
func (w *writer) loop(n reg.GPVirtual, unroll int, body func(p place)) {
	w.loopTogether(n, unroll, func(places []place) {
		for _, p := range places {
			body(p)
		}
	})
}

// loopTogether is like loop, but body emits all vectors of an iteration, so it can interleave their instructions.
func (w *writer) loopTogether(n reg.GPVirtual, unroll int, body func(places []place)) {
	w.index = w.GP64()
	w.XORQ(w.index, w.index)
	left := w.GP64()
	w.MOVQ(n, left)
	turn := func(vectors int) {
		more, enough := w.label("more"), w.label("enough")
		w.Label(more)
		w.CMPQ(left, operand.I32(vectors*w.lanes()))
		w.JL(operand.LabelRef(enough))
		places := make([]place, vectors)
		for i := range places {
			places[i].i = i
		}
		body(places)
		w.ADDQ(operand.I32(vectors*w.lanes()), w.index)
		w.SUBQ(operand.I32(vectors*w.lanes()), left)
		w.JMP(operand.LabelRef(more))
		w.Label(enough)
	}
	if unroll > 1 {
		turn(unroll)
	}
	turn(1)
	done := w.label("done")
	w.TESTQ(left, left)
	w.JZ(operand.LabelRef(done))
	w.mask = w.first(left)
	body([]place{{cut: true}})
	w.Label(done)
}

// first returns a mask for the first n lanes. It overwrites n.
func (w *writer) first(n reg.GPVirtual) reg.Register {
	if w.Wide() {
		bits, k := w.GP32(), w.K()
		w.MOVL(operand.I32(-1), bits)
		w.BZHIL(n.As32(), bits, bits)
		w.KMOVW(bits, k)
		return k
	}
	base, m := w.GP64(), w.Vector()
	w.LEAQ(w.steps(), base)
	w.NEGQ(n)
	w.VMOVUPS(operand.Mem{Base: base, Index: n, Scale: 4, Disp: w.Width}, m)
	return m
}

// steps returns the address of a vector of ones followed by a vector of zeros. Loading from n elements before the
// zeros gives a mask for n lanes.
func (w *writer) steps() operand.Mem {
	const ones = 8
	m, ok := w.constants[stepsKey]
	if !ok {
		m = w.StaticGlobal("steps")
		w.DataAttributes(attr.RODATA | attr.NOPTR)
		for i := range 2 * ones {
			bits := operand.U32(0)
			if i < ones {
				bits = 0xFFFF_FFFF
			}
			w.AddDatum(4*i, bits)
		}
		w.constants[stepsKey] = m
	}
	return m
}

// stepsKey is the key in writer.constants of the table from which AVX2 kernels load lane masks (see steps). It is a
// NaN bit pattern that no kernel uses as a constant.
const stepsKey = 0xFFFF_FFFF

func (w *writer) memory(base reg.GPVirtual, p place) operand.Mem {
	return operand.Mem{Base: base, Index: w.index, Scale: 4, Disp: p.i * w.Width}
}

// load emits a load of the SIMD vector at loop position p of the array at base. Lanes past the end of the array are
// zero.
func (w *writer) load(base reg.GPVirtual, p place) vector {
	v := w.Vector()
	switch m := w.memory(base, p); {
	case !p.cut:
		w.VMOVUPS(m, v)
	case w.Wide():
		w.VMOVUPS_Z(m, w.mask, v)
	default:
		w.VMASKMOVPS(m, w.mask, v)
	}
	return v
}

func (w *writer) store(v vector, base reg.GPVirtual, p place) {
	switch m := w.memory(base, p); {
	case !p.cut:
		w.VMOVUPS(v, m)
	case w.Wide():
		w.VMOVUPS(v, w.mask, m)
	default:
		w.VMASKMOVPS(v, w.mask, m)
	}
}

// inside returns x, the SIMD vector at loop position p, with the lanes past the end of the array set to zero.
func (w *writer) inside(x vector, p place) vector {
	if !p.cut {
		return x
	}
	return w.where(w.mask, x)
}

// insideOr returns x, the SIMD vector at loop position p, with the lanes past the end of the array taken from y.
func (w *writer) insideOr(x, y vector, p place) vector {
	if !p.cut {
		return x
	}
	return w.choose(w.mask, x, y)
}

// accumulators returns n vectors initialized to v.
func (w *writer) accumulators(n int, v vector) []vector {
	all := make([]vector, n)
	for i := range all {
		all[i] = w.copy(v)
	}
	return all
}

// combine reduces all lanes of all vectors with op and returns the result in every lane.
func (w *writer) combine(all []vector, op func(x, y vector) vector) vector {
	for len(all) > 1 {
		half := len(all) / 2
		for i := range half {
			all[i] = op(all[i], all[half+i])
		}
		all = all[:half]
	}
	v := all[0]
	swapped := func(order uint8) vector {
		s := w.Vector()
		w.VSHUFPS(operand.U8(order), v, v, s)
		return s
	}
	if w.Wide() {
		for _, order := range []uint8{0b01_00_11_10, 0b10_11_00_01} { // halves, then quarters
			s := w.Vector()
			w.VSHUFF32X4(operand.U8(order), v, v, s)
			v = op(v, s)
		}
	} else {
		s := w.Vector()
		w.VPERM2F128(operand.U8(1), v, v, s)
		v = op(v, s)
	}
	v = op(v, swapped(0b01_00_11_10))
	return op(v, swapped(0b10_11_00_01))
}

// setResult stores the first lane of v as the function's result with the given index.
func (w *writer) setResult(v vector, result int) { w.VMOVSS(v.AsX(), w.Address(w.ReturnIndex(result))) }

// times emits a loop over matrix rows, in groups whose size is the parameter many. The register rows counts the
// remaining rows. While a whole group remains, the loop runs body and decreases that count by the group size.
func (w *writer) times(rows reg.GPVirtual, many int, body func()) {
	more, enough := w.label("rows"), w.label("no_rows")
	w.Label(more)
	w.CMPQ(rows, operand.I32(many))
	w.JL(operand.LabelRef(enough))
	body()
	w.SUBQ(operand.I32(many), rows)
	w.JMP(operand.LabelRef(more))
	w.Label(enough)
}

// after returns the address n elements after base.
func (w *writer) after(base, n reg.GPVirtual) reg.GPVirtual {
	next := w.GP64()
	w.LEAQ(operand.Mem{Base: base, Index: n, Scale: 4}, next)
	return next
}

package main

import (
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"

	"github.com/gorun-ml/gorun/kernels/internal/assembly"
)

// writer emits the reduction, conversion and copy kernels.
type writer struct{ assembly.Writer }

// half returns the lower half of the register.
func (w *writer) half(v reg.VecVirtual) reg.Register {
	if w.Wide() {
		return v.AsY()
	}
	return v.AsX()
}

// A pointer is an address register that advances by step bytes per vector.
type pointer struct {
	reg.Register
	step int
}

func (w *writer) pointer(param string, step int) pointer {
	return pointer{w.Argument(param), step}
}

// at returns the address of the i-th vector after p.
func (p pointer) at(i int) operand.Mem { return operand.Mem{Base: p.Register, Disp: i * p.step} }

// loop emits a loop that counts the generated function's parameter n down to 0 and advances the pointers. Each
// iteration subtracts unit, which must divide n. The loop is unrolled: body(i) emits the work for the i-th vector
// after the pointers.
func (w *writer) loop(unit int, pointers []pointer, body func(i int)) {
	w.Loop(unit, body, func(vectors int) {
		for _, p := range pointers {
			w.ADDQ(operand.I32(vectors*p.step), p.Register)
		}
	})
}

// constant32 broadcasts a 32-bit pattern to a vector.
func (w *writer) constant32(pattern uint32) reg.VecVirtual {
	r := w.GP32()
	w.MOVL(operand.U32(pattern), r)
	return w.broadcast32(r)
}

// broadcast32 broadcasts r to a vector.
func (w *writer) broadcast32(r reg.Register) reg.VecVirtual {
	x, v := w.XMM(), w.Vector()
	w.VMOVD(r, x)
	w.VPBROADCASTD(x, v)
	return v
}

// constant64 broadcasts a 64-bit pattern to a vector.
func (w *writer) constant64(pattern uint64) reg.VecVirtual {
	r, x, v := w.GP64(), w.XMM(), w.Vector()
	w.MOVQ(operand.U64(pattern), r)
	w.VMOVQ(r, x)
	w.VPBROADCASTQ(x, v)
	return v
}

func (w *writer) load(m operand.Mem) reg.VecVirtual {
	v := w.Vector()
	w.VMOVUPS(m, v)
	return v
}

func (w *writer) store(v reg.VecVirtual, m operand.Mem) { w.VMOVUPS(v, m) }

func (w *writer) and(x, y operand.Op) reg.VecVirtual {
	v := w.Vector()
	if w.Wide() {
		w.VPANDD(x, y, v)
	} else {
		w.VPAND(x, y, v)
	}
	return v
}

func (w *writer) or(x, y operand.Op) reg.VecVirtual {
	v := w.Vector()
	if w.Wide() {
		w.VPORD(x, y, v)
	} else {
		w.VPOR(x, y, v)
	}
	return v
}

// unordered is the predicate of a comparison that is true if either side is a NaN.
const unordered = operand.U8(3)

// unlessNaN32 emits a blend of the vectors v and instead, and returns its register. A SIMD lane comes from the
// vector instead if x or y has a float32 NaN in that lane, and otherwise from v.
func (w *writer) unlessNaN32(x, y, v, instead reg.VecVirtual) reg.VecVirtual {
	out := w.Vector()
	if w.Wide() {
		k := w.K()
		w.VCMPPS(unordered, x, y, k)
		w.VBLENDMPS(instead, v, k, out)
	} else {
		mask := w.Vector()
		w.VCMPPS(unordered, x, y, mask)
		w.VBLENDVPS(mask, instead, v, out)
	}
	return out
}

// unlessNaN64 is unlessNaN32 for float64s.
func (w *writer) unlessNaN64(x, y, v, instead reg.VecVirtual) reg.VecVirtual {
	out := w.Vector()
	if w.Wide() {
		k := w.K()
		w.VCMPPD(unordered, x, y, k)
		w.VBLENDMPD(instead, v, k, out)
	} else {
		mask := w.Vector()
		w.VCMPPD(unordered, x, y, mask)
		w.VBLENDVPD(mask, instead, v, out)
	}
	return out
}

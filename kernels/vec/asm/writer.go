package main

import (
	"fmt"
	"math"

	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"

	"github.com/gorun-ml/gorun/kernels/internal/assembly"
)

// vector is a register of float32s.
type vector = reg.VecVirtual

// writer emits functions over float32 arrays. Its arithmetic methods leave their operands unchanged and return a
// new register.
type writer struct {
	assembly.Writer
	constants map[uint32]operand.Mem
	labels    int
	index     reg.GPVirtual // index of the loop's current element
	mask      reg.Register  // the valid lanes of a loop's last vector
}

func newWriter() *writer {
	return &writer{Writer: assembly.New(), constants: make(map[uint32]operand.Mem)}
}

// lanes returns the number of elements per vector.
func (w *writer) lanes() int { return w.Width / 4 }

// bits broadcasts a 32-bit pattern. Constants are reloaded at every use. That is relatively cheap, and the
// constants of erf would not fit in sixteen registers.
func (w *writer) bits(pattern uint32) vector {
	m, ok := w.constants[pattern]
	if !ok {
		m = w.ConstData(fmt.Sprintf("bits_%08x", pattern), operand.U32(pattern))
		w.constants[pattern] = m
	}
	v := w.Vector()
	w.VBROADCASTSS(m, v)
	return v
}

func (w *writer) number(x float32) vector { return w.bits(math.Float32bits(x)) }

func (w *writer) zero() vector {
	v := w.Vector()
	w.VXORPS(v, v, v)
	return v
}

// copy returns x in a new register.
func (w *writer) copy(x vector) vector {
	v := w.Vector()
	w.VMOVAPS(x, v)
	return v
}

func (w *writer) add(x, y vector) vector { return w.Binary(w.VADDPS, y, x) }
func (w *writer) sub(x, y vector) vector { return w.Binary(w.VSUBPS, y, x) }
func (w *writer) mul(x, y vector) vector { return w.Binary(w.VMULPS, y, x) }
func (w *writer) div(x, y vector) vector { return w.Binary(w.VDIVPS, y, x) }
func (w *writer) and(x, y vector) vector { return w.Binary(w.VANDPS, y, x) }
func (w *writer) or(x, y vector) vector  { return w.Binary(w.VORPS, y, x) }
func (w *writer) xor(x, y vector) vector { return w.Binary(w.VXORPS, y, x) }

// min and max return x if x is NaN.
func (w *writer) min(x, y vector) vector { return w.Binary(w.VMINPS, x, y) }
func (w *writer) max(x, y vector) vector { return w.Binary(w.VMAXPS, x, y) }

// clamp limits x to ±bound and preserves NaN.
func (w *writer) clamp(x vector, bound float32) vector {
	return w.max(w.min(x, w.number(bound)), w.number(-bound))
}

// fma is x·y + z, rounded once.
func (w *writer) fma(x, y, z vector) vector {
	v := w.copy(z)
	w.VFMADD231PS(x, y, v)
	return v
}

// polynomial is c₀xⁿ + c₁xⁿ⁻¹ + … + cₙ, by Horner's rule.
func (w *writer) polynomial(x vector, c ...float32) vector {
	return w.horner(w.number(c[0]), x, c[1:]...)
}

// horner continues evaluating a polynomial at x by Horner's rule. p is the value so far, and c holds the remaining
// coefficients, from the highest power down.
func (w *writer) horner(p, x vector, c ...float32) vector {
	for _, c := range c {
		next := w.number(c)
		w.VFMADD231PS(p, x, next)
		p = next
	}
	return p
}

func (w *writer) abs(x vector) vector { return w.and(x, w.bits(0x7FFF_FFFF)) }

// negative is −x.
func (w *writer) negative(x vector) vector { return w.xor(x, w.bits(1<<31)) }

// withSign returns x, which must not be negative, with the sign of s.
func (w *writer) withSign(x, s vector) vector { return w.or(x, w.and(s, w.bits(1<<31))) }

// Comparison predicates. All except notEqual and unordered are false if an operand is NaN.
const (
	equal     = operand.U8(0x00)
	less      = operand.U8(0x11)
	lessEqual = operand.U8(0x12)
	notEqual  = operand.U8(0x04)
	unordered = operand.U8(0x03)
)

// A condition is a per-lane mask.
type condition = reg.Register

// compare compares x with y by the given predicate, such as less, and returns the mask of the lanes where it holds.
func (w *writer) compare(x vector, predicate operand.U8, y vector) condition {
	if w.Wide() {
		k := w.K()
		w.VCMPPS(predicate, y, x, k)
		return k
	}
	v := w.Vector()
	w.VCMPPS(predicate, y, x, v)
	return v
}

// choose is x where c holds, and y elsewhere.
func (w *writer) choose(c condition, x, y vector) vector {
	v := w.Vector()
	if w.Wide() {
		w.VBLENDMPS(x, y, c, v)
	} else {
		w.VBLENDVPS(c, x, y, v)
	}
	return v
}

// where is x where c holds, and 0 elsewhere.
func (w *writer) where(c condition, x vector) vector {
	v := w.Vector()
	if w.Wide() {
		w.VMOVAPS_Z(x, c, v)
	} else {
		w.VANDPS(x, c, v)
	}
	return v
}

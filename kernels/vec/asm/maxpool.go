package main

import (
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// maxPool emits the kernel for 2 × 2 max pooling. Each lane holds one window.
func (w *writer) maxPool() {
	w.Begin("maxPool", "func(dst, indices, x *float32, first, rows, width int)",
		"computes rows of maxima of 2 × 2 windows, and their indices. x[0] has the index first.")
	dst, indices, upper := w.Argument("dst"), w.Argument("indices"), w.Argument("x")
	width, n := w.Argument("width"), w.Argument("width")
	w.SHRQ(operand.U8(1), n)
	masks := w.pairMasks(n)

	down, rowStart, evens := w.Vector(), w.Vector(), w.Vector()
	w.VPBROADCASTD(operand.Mem{Base: w.addressOf("width")}, down)
	w.VPBROADCASTD(operand.Mem{Base: w.addressOf("first")}, rowStart)
	w.VMOVUPS(w.iota(), evens)
	w.VPADDD(evens, evens, evens)
	w.VPADDD(evens, rowStart, rowStart)

	w.times(w.Argument("rows"), 1, func() {
		lower, corner := w.after(upper, width), w.copy(rowStart)
		w.loop(n, 1, func(p place) {
			maxOfPair := func(row reg.GPVirtual, index vector) candidate {
				left, right := w.loadPairs(row, p, masks, evens)
				return w.larger(candidate{left, index}, candidate{right, w.addInts(index, w.bits(1))})
			}
			top := w.larger(maxOfPair(upper, corner), maxOfPair(lower, w.addInts(corner, down)))
			w.VCVTDQ2PS(top.index, top.index)
			w.store(top.value, dst, p)
			w.store(top.index, indices, p)
			w.VPADDD(w.bits(uint32(2*w.lanes())), corner, corner)
		})
		w.VPADDD(w.addInts(down, down), rowStart, rowStart)
		w.MOVQ(w.after(lower, width), upper)
		w.MOVQ(w.after(dst, n), dst)
		w.MOVQ(w.after(indices, n), indices)
	})
	w.End()
}

// addressOf returns a register with the address of a parameter.
func (w *writer) addressOf(param string) reg.GPVirtual {
	address := w.GP64()
	w.LEAQ(w.Address(w.Param(param)), address)
	return address
}

// A candidate is one pixel of each window, with its index as an integer.
type candidate struct{ value, index vector }

// larger returns a where it is NaN or at least as large as b, and b elsewhere.
func (w *writer) larger(a, b candidate) candidate {
	keep, nan := w.compare(b.value, lessEqual, a.value), w.compare(a.value, unordered, a.value)
	if w.Wide() {
		w.KORW(nan, keep, keep)
	} else {
		w.VORPS(nan, keep, keep)
	}
	return candidate{w.choose(keep, a.value, b.value), w.choose(keep, a.index, b.index)}
}

// pairMasks returns the masks of the two vectors that hold the last n mod lanes of n pairs.
func (w *writer) pairMasks(n reg.GPVirtual) [2]reg.Register {
	low, high := w.GP64(), w.GP64()
	w.MOVQ(n, high)
	w.ANDQ(operand.I32(w.lanes()-1), high)
	w.ADDQ(high, high)
	w.MOVQ(operand.I32(w.lanes()), low)
	w.CMPQ(high, low)
	w.CMOVQLT(high, low)
	w.SUBQ(low, high)
	return [2]reg.Register{w.first(low), w.first(high)}
}

// loadPairs loads one pair of adjacent elements for each lane of loop position p. masks is the result of pairMasks,
// and evens holds the integers 0, 2, 4, ….
func (w *writer) loadPairs(base reg.GPVirtual, p place, masks [2]reg.Register, evens vector) (left, right vector) {
	if !p.cut {
		masks = [2]reg.Register{}
	}
	v := w.Vectors(2)
	for i, mask := range masks {
		w.LoadMasked(operand.Mem{Base: base, Index: w.index, Scale: 8, Disp: i * w.Width}, mask, v[i])
	}
	if w.Wide() {
		left, right = w.copy(evens), w.addInts(evens, w.bits(1))
		w.VPERMI2PS(v[1], v[0], left)
		w.VPERMI2PS(v[1], v[0], right)
		return left, right
	}
	pick := func(order operand.U8) vector {
		s := w.Vector()
		w.VSHUFPS(order, v[1], v[0], s) // within each half of the vector
		w.VPERMPD(operand.U8(0b11_01_10_00), s, s)
		return s
	}
	return pick(0b10_00_10_00), pick(0b11_01_11_01)
}

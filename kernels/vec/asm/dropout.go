package main

import (
	"github.com/mmcloughlin/avo/attr"
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// dropout emits the dropout kernel. Its random bits come from Threefry-2×32 with 13 rounds (Salmon et al. 2011,
// Parallel Random Numbers: As Easy as 1, 2, 3), and depend only on the key and the element's index. In each group
// of 32 elements, the first 16 use the first output word and the others use the second.
func (w *writer) dropout() {
	w.Begin("dropout", "func(dst, x *float32, key0, key1 uint32, keep, scale float32, n int)",
		"computes x·scale where the upper 24 of its random bits are below keep, and 0 elsewhere. n is a multiple of 32.")
	dst, x := w.Argument("dst"), w.Argument("x")
	var key [3]vector
	for i, name := range []string{"key0", "key1"} {
		key[i] = w.Copies(name) // the broadcast also works for integers
	}
	key[2] = w.xor(w.xor(key[0], key[1]), w.bits(0x1BD11BDA))
	keep, scale := w.Copies("keep"), w.Copies("scale")
	counter := w.Vector()
	w.VMOVUPS(w.iota(), counter)
	w.index = w.GP64()
	w.XORQ(w.index, w.index)
	half := 16 / w.lanes()
	w.times(w.Argument("n"), 32, func() {
		for i := range half {
			a, b := w.threefry(key, counter)
			w.drop(a, keep, scale, x, dst, place{i: i})
			w.drop(b, keep, scale, x, dst, place{i: half + i})
			w.VPADDD(w.bits(uint32(w.lanes())), counter, counter)
		}
		w.ADDQ(operand.I32(32), w.index)
	})
	w.End()
}

// drop emits dropout for the SIMD vector at loop position p. It stores x·scale to dst in the lanes where the upper
// 24 bits of random are less than keep, and 0 in the others. It overwrites random.
func (w *writer) drop(random, keep, scale vector, x, dst reg.GPVirtual, p place) {
	w.VPSRLD(operand.U8(8), random, random)
	w.VCVTDQ2PS(random, random)
	w.store(w.where(w.compare(random, less, keep), w.mul(w.load(x, p), scale)), dst, p)
}

// threefry emits the Threefry-2×32 random number generator, and returns its two 32-bit output words for each lane.
// counter holds the lower half of the 64-bit counter, whose upper half is 0.
func (w *writer) threefry(key [3]vector, counter vector) (a, b vector) {
	a, b = w.addInts(counter, key[0]), w.copy(key[1])
	for round := range 13 {
		w.VPADDD(b, a, a)
		b = w.xor(w.rotate(b, [8]int{13, 15, 26, 6, 17, 29, 16, 24}[round%8]), a)
		four := (round + 1) / 4
		if round%4 == 3 {
			w.VPADDD(key[four%3], a, a)
			b = w.addInts(b, w.addInts(key[(four+1)%3], w.bits(uint32(four))))
		}
	}
	return a, b
}

func (w *writer) addInts(x, y vector) vector { return w.Binary(w.VPADDD, y, x) }

// rotate rotates each 32-bit lane left.
func (w *writer) rotate(x vector, by int) vector {
	v := w.Vector()
	if w.Wide() {
		w.VPROLD(operand.U8(by), x, v)
		return v
	}
	right := w.Vector()
	w.VPSLLD(operand.U8(by), x, v)
	w.VPSRLD(operand.U8(32-by), x, right)
	return w.or(v, right)
}

// iota returns the address of a constant table of the 32-bit integers 0 to 15.
func (w *writer) iota() operand.Mem {
	m, ok := w.constants[iotaKey]
	if !ok {
		m = w.StaticGlobal("iota")
		w.DataAttributes(attr.RODATA | attr.NOPTR)
		for i := range 16 {
			w.AddDatum(4*i, operand.U32(i))
		}
		w.constants[iotaKey] = m
	}
	return m
}

// iotaKey is the key in writer.constants of the table of the integers 0 to 15. Like stepsKey, it is a NaN bit
// pattern, so it doesn't collide with a float constant.
const iotaKey = stepsKey - 1

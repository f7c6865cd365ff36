package main

import (
	"math/bits"

	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// castagnoli is the CRC32C polynomial without its x³² term, most significant bit first.
const castagnoli = 0x1EDC6F41

// line is the size of a cache line in bytes.
const line = 64

// checksum emits a CRC32C kernel that folds four cache lines at a time with carry-less multiplication (Gopal et al.
// 2009, Fast CRC Computation for Generic Polynomials Using PCLMULQDQ). The data read so far is a polynomial.
// Shifting it past the following lines multiplies it by a power of x, whose remainder is a constant.
//
//	acc₀ acc₁ acc₂ acc₃      each · x²⁰⁴⁸ + the next four lines, until all is read,
//	     ↓    ↓    ↓         then · x⁵¹² + its neighbor: one vector of two or four parts,
//	     p₀ → p₁ → p₂ → p₃   each · x¹²⁸ + its neighbor: 16 bytes, for the CRC32 instruction
//
// The kernel reads memory in order. On data that is not in the cache, that is twice as fast as the three
// interleaved streams of hash/crc32.
func (w *writer) checksum() {
	w.Begin("checksum", "func(crc uint32, src *byte, n int) uint32", "updates an inverted CRC32C with n bytes. n is a positive multiple of 256.")
	crc := w.Load(w.Param("crc"), w.GP32()).(reg.GPVirtual)
	src := w.pointer("src", line)
	n := w.Load(w.Param("n"), w.GP64())

	acc := [4]reg.VecVirtual{w.line(src.at(0), crc)}
	for i := 1; i < len(acc); i++ {
		acc[i] = w.line(src.at(i), nil)
	}

	far := w.powers(4 * 8 * line)
	w.Label("more")
	w.ADDQ(operand.I32(4*line), src.Register)
	w.SUBQ(operand.I32(4*line), n)
	w.JZ(operand.LabelRef("read"))
	for i := range acc {
		if !w.Wide() {
			w.PREFETCHT0(src.at(i + prefetchLines))
		}
		w.move(acc[i], acc[i], far, w.line(src.at(i), nil))
	}
	w.JMP(operand.LabelRef("more"))

	w.Label("read")
	near := w.powers(8 * line)
	for i := range acc[1:] {
		w.move(acc[i+1], acc[i], near, acc[i+1])
	}
	within := w.powers(128)
	extract := w.VEXTRACTI128
	if w.Wide() {
		extract = func(i, from, to operand.Op) { w.VEXTRACTI32X4(i, from, to) }
	}
	part := w.XMM()
	extract(operand.U8(0), acc[3], part)
	for i := 1; i < w.Width/16; i++ {
		next, lo, hi := w.XMM(), w.XMM(), w.XMM()
		extract(operand.U8(i), acc[3], next)
		w.VPCLMULQDQ(operand.U8(0x00), within.lo.AsX(), part, lo)
		w.VPCLMULQDQ(operand.U8(0x11), within.hi.AsX(), part, hi)
		w.VPXOR(lo, hi, lo)
		w.VPXOR(lo, next, part)
	}
	lo, hi, sum := w.GP64(), w.GP64(), w.GP64()
	w.VMOVQ(part, lo)
	w.VPEXTRQ(operand.U8(1), part, hi)
	w.XORQ(sum, sum)
	w.CRC32Q(lo, sum)
	w.CRC32Q(hi, sum)
	w.Store(sum.As32(), w.ReturnIndex(0))
	w.End()
}

// prefetchLines is how far ahead the AVX2 checksum kernel prefetches.
const prefetchLines = 32

// line emits code that loads the cache line at m into one vector register, in a form that has the same CRC
// (polynomial remainder) as the line. crc is the checksum of the preceding data, or nil for 0.
//
// An AVX2 vector holds only half a line. The CRC32 instruction reduces the first half to four bytes, which are
// added to the second half. That instruction and the carry-less multiplications run on separate execution units, so
// each does half of the work at the same time.
func (w *writer) line(m operand.Mem, crc reg.GPVirtual) reg.VecVirtual {
	if !w.Wide() {
		if crc == nil {
			crc = w.GP32()
			w.XORL(crc, crc)
		}
		for range line / 2 / 8 {
			w.CRC32Q(m, crc.As64())
			m = m.Offset(8)
		}
	}
	v := w.load(m)
	if crc == nil {
		return v
	}
	first := w.XMM()
	w.VMOVD(crc, first) // the rest of the register is 0
	if w.Wide() {
		w.VPXORQ(first.AsZ(), v, v)
	} else {
		w.VPXOR(first.AsY(), v, v)
	}
	return v
}

// power holds the constants for one CRC folding step, which multiplies a 128-bit polynomial by a fixed power of x,
// modulo the CRC polynomial. There is one constant for each 64-bit half.
type power struct{ lo, hi reg.VecVirtual }

func (w *writer) powers(distance int) power {
	return power{w.constant64(remainder(distance + 32)), w.constant64(remainder(distance - 32))}
}

// move emits one CRC folding step, to = from·by + next, in carry-less arithmetic. It may overwrite next.
func (w *writer) move(to, from reg.VecVirtual, by power, next reg.VecVirtual) {
	lo, hi := w.Vector(), w.Vector()
	w.VPCLMULQDQ(operand.U8(0x00), by.lo, from, lo)
	w.VPCLMULQDQ(operand.U8(0x11), by.hi, from, hi)
	if !w.Wide() {
		w.VPXOR(lo, next, next)
		w.VPXOR(hi, next, to)
		return
	}
	const sumOfThree = 0x96
	w.VPTERNLOGQ(operand.U8(sumOfThree), lo, hi, next)
	if to != next {
		w.VMOVDQU64(next, to)
	}
}

// remainder returns xⁿ modulo the polynomial, bit-reflected and shifted as carry-less multiplication of reflected
// operands requires.
func remainder(n int) uint64 {
	r := uint64(1)
	for range n {
		r <<= 1
		if r>>32 != 0 {
			r ^= 1<<32 | castagnoli
		}
	}
	return uint64(bits.Reverse32(uint32(r))) << 1
}

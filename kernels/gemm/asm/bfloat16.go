package main

import (
	"fmt"
	"regexp"
	"strconv"

	"github.com/mmcloughlin/avo/attr"
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// The code below multiplies pairs of bfloat16 values. Go's assembler supports neither of the two instructions that
// it needs, so placeholder instructions are used until registers have been allocated. The placeholders read and
// write the same operands and appear nowhere else.

// multiplyPairs emits a placeholder for the instruction VDPBF16PS. For each of 16 SIMD lanes, that instruction adds
// the dot product of a pair of bfloat16 values in a and a pair in b to the float32 in sum.
func (w *writer) multiplyPairs(a, b, sum reg.VecVirtual) { w.VPDPBUSD(a, b, sum) }

// round emits a placeholder for the instruction VCVTNE2PS2BF16, which converts the 32 float32s in low and high to
// one vector of bfloat16 values.
func (w *writer) round(low, high, to reg.VecVirtual) { w.VPMULTISHIFTQB(low, high, to) }

var stand = regexp.MustCompile(`(VPDPBUSD|VPMULTISHIFTQB) +Z(\d+), Z(\d+), Z(\d+)`)

// encode replaces the placeholder instructions in the generated assembly with the machine code of VDPBF16PS and
// VCVTNE2PS2BF16, which Go's assembler does not support (Intel 64 and IA-32 Architectures Software Developer's
// Manual, volume 2, 2.7.1: the EVEX prefix).
func encode(code []byte) []byte {
	return stand.ReplaceAllFunc(code, func(found []byte) []byte {
		part := stand.FindSubmatch(found)
		var z [3]uint32 // in Go's operand order: the last is the destination
		for i := range z {
			n, _ := strconv.Atoi(string(part[2+i]))
			z[i] = uint32(n)
		}
		name, prefix, opcode := "VDPBF16PS", uint32(2), uint32(0x52)
		if string(part[1]) != "VPDPBUSD" {
			name, prefix, opcode = "VCVTNE2PS2BF16", 3, 0x72
		}
		not := func(z, bit uint32) uint32 { return ^z >> bit & 1 }
		p0 := not(z[2], 3)<<7 | not(z[0], 4)<<6 | not(z[0], 3)<<5 | not(z[2], 4)<<4 | 2
		p1 := ^z[1]&15<<3 | 4 | prefix
		p2 := 2<<5 | not(z[1], 4)<<3
		modrm := 3<<6 | z[2]&7<<3 | z[0]&7
		return fmt.Appendf(nil, "LONG $0x%08x; WORD $0x%04x // %s Z%d, Z%d, Z%d", p2<<24|p1<<16|p0<<8|0x62, modrm<<8|opcode, name, z[0], z[1], z[2])
	})
}

// pairs emits the kernels that round float32s to bfloat16 and pack them in pairs. One pairs adjacent elements of a
// row, and the other pairs the elements in the same column of two rows.
func (w *writer) pairs() {
	w.BeginAlone("roundRow", "func(dst, src *float32, n int)", "rounds 32·n elements of a row.")
	dst, src, n := w.Argument("dst"), w.Argument("src"), w.Argument("n")
	w.Label("row")
	low, high, both := w.ZMM(), w.ZMM(), w.ZMM()
	w.VMOVUPS(operand.Mem{Base: src}, low)
	w.VMOVUPS(operand.Mem{Base: src, Disp: 64}, high)
	w.round(low, high, both)
	w.VMOVUPS(both, operand.Mem{Base: dst})
	w.ADDQ(operand.U8(128), src)
	w.ADDQ(operand.U8(64), dst)
	w.DECQ(n)
	w.JNZ(operand.LabelRef("row"))
	w.End()

	order := w.StaticGlobal("turns")
	w.DataAttributes(attr.RODATA | attr.NOPTR)
	for i := range 32 {
		w.AppendDatum(operand.U16(i/2 + i%2*16))
	}
	w.BeginAlone("roundRows", "func(dst, first, second *float32, n int)", "rounds 16·n elements of each of two rows and interleaves them.")
	dst, a, b, n := w.Argument("dst"), w.Argument("first"), w.Argument("second"), w.Argument("n")
	turns := w.ZMM()
	w.VMOVUPS(order, turns)
	w.Label("rows")
	low, high, both = w.ZMM(), w.ZMM(), w.ZMM()
	w.VMOVUPS(operand.Mem{Base: a}, low)
	w.VMOVUPS(operand.Mem{Base: b}, high)
	w.round(low, high, both)
	w.VPERMW(both, turns, both)
	w.VMOVUPS(both, operand.Mem{Base: dst})
	for _, p := range []reg.GPVirtual{a, b, dst} {
		w.ADDQ(operand.U8(64), p)
	}
	w.DECQ(n)
	w.JNZ(operand.LabelRef("rows"))
	w.End()
}

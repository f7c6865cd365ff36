package main

import (
	"fmt"

	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// turn emits a kernel that transposes one row per vector lane, four columns at a time. Each 16-byte part of a
// register is loaded from a different row, so 4×4 transposes leave a complete output row in each of four registers:
//
//	row 0: a0 a1 a2 a3 | row 4: … | row 8: … | row 12: …        a0 b0 c0 d0 | e0 … | … | …
//	row 1: b0 b1 b2 b3 | row 5: … | …                     →     a1 b1 c1 d1 | e1 … | … | …
//	row 2: c0 c1 c2 c3 | …                                      a2 b2 c2 d2 | …
//	row 3: d0 d1 d2 d3 | …                                      a3 b3 c3 d3 | …
//
// With float64, a part has two elements, so the kernel transposes two columns at a time.
func (w *writer) turn() {
	side, count := 4, "fours"
	if w.double {
		side, count = 2, "pairs"
	}
	w.Begin("turn", fmt.Sprintf("func(dst, src *%s, dstStep, srcStep, %s int)", w.element().name, count),
		fmt.Sprintf("transposes one row of %d·%s elements per vector lane; steps are in bytes.", side, count))
	dst, dstStep, srcStep, left := w.Argument("dst"), w.Argument("dstStep"), w.Argument("srcStep"), w.Argument(count)
	rows := []reg.GPVirtual{w.Argument("src")} // the first row of each part
	for len(rows) < w.Width/16 {
		next := w.GP64()
		w.LEAQ(operand.Mem{Base: rows[len(rows)-1], Index: srcStep, Scale: uint8(side)}, next)
		rows = append(rows, next)
	}
	thrice := w.GP64()
	w.LEAQ(operand.Mem{Base: srcStep, Index: srcStep, Scale: 2}, thrice)
	w.Label("four")
	loaded := make([]reg.VecVirtual, side)
	for i := range loaded {
		at := func(base reg.GPVirtual) operand.Mem {
			switch i {
			case 0:
				return operand.Mem{Base: base}
			case 3:
				return operand.Mem{Base: base, Index: thrice, Scale: 1}
			}
			return operand.Mem{Base: base, Index: srcStep, Scale: uint8(i)}
		}
		q := w.Vector()
		w.VMOVUPS(at(rows[0]), q.AsX())
		for k, row := range rows[1:] {
			if w.Wide() {
				w.VINSERTF32X4(operand.U8(k+1), at(row), q, q)
			} else {
				w.VINSERTF128(operand.U8(k+1), at(row), q, q)
			}
		}
		loaded[i] = q
	}
	for _, v := range w.transposeParts(loaded) {
		w.VMOVUPS(v, operand.Mem{Base: dst})
		w.ADDQ(dstStep, dst)
	}
	for _, row := range rows {
		w.ADDQ(operand.U8(16), row)
	}
	w.DECQ(left)
	w.JNZ(operand.LabelRef("four"))
	w.End()
}

// transposeParts transposes the square matrix in each 16-byte part of the registers rows, and returns its columns.
func (w *writer) transposeParts(rows []reg.VecVirtual) []reg.VecVirtual {
	pair := func(instruction func(...operand.Op), x, y reg.VecVirtual) reg.VecVirtual {
		return w.Binary(instruction, y, x)
	}
	if w.double {
		return []reg.VecVirtual{pair(w.VUNPCKLPD, rows[0], rows[1]), pair(w.VUNPCKHPD, rows[0], rows[1])}
	}
	lowAB, highAB := pair(w.VUNPCKLPS, rows[0], rows[1]), pair(w.VUNPCKHPS, rows[0], rows[1])
	lowCD, highCD := pair(w.VUNPCKLPS, rows[2], rows[3]), pair(w.VUNPCKHPS, rows[2], rows[3])
	return []reg.VecVirtual{
		pair(w.VUNPCKLPD, lowAB, lowCD), pair(w.VUNPCKHPD, lowAB, lowCD),
		pair(w.VUNPCKLPD, highAB, highCD), pair(w.VUNPCKHPD, highAB, highCD),
	}
}

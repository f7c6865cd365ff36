package main

import (
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// Field offsets in conv.square.
const (
	squareFrom     = 0
	squareTo       = 8
	squareFromStep = 16
	squareToStep   = 24
	squareRows     = 32
	squareCols     = 40
	squareLoad     = 48
	squareStore    = 80
)

// transpose emits the transposition of a block of up to n × n elements, where n is the number of lanes.
func (w *writer) transpose() {
	n := w.Width / 4
	w.start("transpose", "transposes a square, or a part of one.")
	load, save := w.Mask(squareLoad), w.Mask(squareStore)
	from, step, rows, zero := w.Word(squareFrom), w.Word(squareFromStep), w.Word(squareRows), w.GP64()
	w.XORQ(zero, zero)
	v := w.Vectors(n)
	for i := range v {
		w.LoadMasked(operand.Mem{Base: from}, load, v[i])
		if i < n-1 {
			// Past the last valid row, keep reading that row.
			w.DECQ(rows)
			w.CMOVQEQ(zero, step)
			w.ADDQ(step, from)
		}
	}
	pairs := w.Vectors(n)
	for i := 0; i < n; i += 2 {
		w.VUNPCKLPS(v[i+1], v[i], pairs[i])
		w.VUNPCKHPS(v[i+1], v[i], pairs[i+1])
	}
	// fours[4j+c] holds column c of each group of four columns, for rows 4j to 4j+3.
	fours := w.Vectors(n)
	for i := 0; i < n; i += 4 {
		w.VUNPCKLPD(pairs[i+2], pairs[i], fours[i])
		w.VUNPCKHPD(pairs[i+2], pairs[i], fours[i+1])
		w.VUNPCKLPD(pairs[i+3], pairs[i+1], fours[i+2])
		w.VUNPCKHPD(pairs[i+3], pairs[i+1], fours[i+3])
	}
	out := w.Vectors(n)
	for c := range 4 {
		if !w.Wide() {
			w.VPERM2F128(operand.U8(0x20), fours[4+c], fours[c], out[c])
			w.VPERM2F128(operand.U8(0x31), fours[4+c], fours[c], out[4+c])
			continue
		}
		shuffle := func(imm int, a, b reg.VecVirtual) reg.VecVirtual {
			to := w.ZMM()
			w.VSHUFF32X4(operand.U8(imm), b, a, to)
			return to
		}
		low0, low1 := shuffle(0x44, fours[c], fours[4+c]), shuffle(0x44, fours[8+c], fours[12+c])
		high0, high1 := shuffle(0xee, fours[c], fours[4+c]), shuffle(0xee, fours[8+c], fours[12+c])
		out[c], out[4+c] = shuffle(0x88, low0, low1), shuffle(0xdd, low0, low1)
		out[8+c], out[12+c] = shuffle(0x88, high0, high1), shuffle(0xdd, high0, high1)
	}
	to, toStep, cols := w.Word(squareTo), w.Word(squareToStep), w.Word(squareCols)
	for i := range out {
		w.StoreMasked(out[i], save, operand.Mem{Base: to})
		if i < n-1 {
			w.CMPQ(cols, operand.U8(i+1))
			w.JE(operand.LabelRef("end"))
			w.ADDQ(toStep, to)
		}
	}
	w.Label("end")
	w.End()
}

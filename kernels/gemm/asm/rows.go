package main

import (
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// line is the size of a cache line in bytes.
const line = 64

// copyRows emits a kernel that copies short rows. A call per row would cost more than the copy itself.
func (w *writer) copyRows() {
	w.Begin("copyRows", "func(dst, src *"+w.element().name+", dstStep, srcStep, rows, vectors int)",
		"copies rows of whole vectors; steps are in bytes.")
	w.eachVector(func(dst, src, at reg.GPVirtual) {
		v := w.Vector()
		w.VMOVUPS(operand.Mem{Base: src, Index: at, Scale: 4}, v)
		w.VMOVUPS(v, operand.Mem{Base: dst, Index: at, Scale: 4})
	})
}

// prefetchRows emits a kernel that prefetches rows into the L2 cache.
func (w *writer) prefetchRows() {
	w.BeginAlone("prefetchRows", "func(src uintptr, step, rows, bytes int)", "prefetches rows; the step is in bytes.")
	src, step, rows, bytes := w.Argument("src"), w.Argument("step"), w.Argument("rows"), w.Argument("bytes")
	at := w.GP64()
	w.Label("row")
	w.XORQ(at, at)
	w.Label("line")
	// Touch the last byte of each cache line's worth, because the first bytes share a line with the previous panel.
	w.PREFETCHT1(operand.Mem{Base: src, Index: at, Scale: 1, Disp: line - 1})
	w.ADDQ(operand.U8(line), at)
	w.CMPQ(at, bytes)
	w.JB(operand.LabelRef("line"))
	w.ADDQ(step, src)
	w.DECQ(rows)
	w.JNZ(operand.LabelRef("row"))
	w.RET()
}

// widenRows emits a kernel that converts rows of bfloat16 to float32.
func (w *writer) widenRows() {
	w.Begin("widenRows", "func(dst *float32, src *uint16, dstStep, srcStep, rows, vectors int)", "widens rows of bfloat16; steps are in bytes.")
	w.eachVector(func(dst, src, at reg.GPVirtual) {
		w.VMOVUPS(w.numbers(operand.Mem{Base: src, Index: at, Scale: 2}, 2), operand.Mem{Base: dst, Index: at, Scale: 4})
	})
}

// eachVector emits the loops of a kernel that copies or converts rows, and its return. move emits the code for the
// vector that starts at element at of the rows dst and src.
func (w *writer) eachVector(move func(dst, src, at reg.GPVirtual)) {
	dst, src, dstStep, srcStep := w.Argument("dst"), w.Argument("src"), w.Argument("dstStep"), w.Argument("srcStep")
	rows, numbers, at := w.Argument("rows"), w.Argument("vectors"), w.GP64()
	w.IMUL3Q(operand.U8(w.Width/4), numbers, numbers)
	w.Label("row")
	w.XORQ(at, at)
	w.Label("vector")
	move(dst, src, at)
	w.ADDQ(operand.U8(w.Width/4), at)
	w.CMPQ(at, numbers)
	w.JB(operand.LabelRef("vector"))
	w.ADDQ(srcStep, src)
	w.ADDQ(dstStep, dst)
	w.DECQ(rows)
	w.JNZ(operand.LabelRef("row"))
	w.End()
}

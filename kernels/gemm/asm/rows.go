package main

import "github.com/mmcloughlin/avo/operand"

// copyRows emits a kernel that copies rows of one tile's width. A call per row would cost more than the copy
// itself.
func (w *writer) copyRows() {
	w.Begin("copyRows", "func(dst, src *float32, dstStep, srcStep, rows int)", "copies rows of a tile's width; steps are in bytes.")
	dst, src, dstStep, srcStep, rows := w.Argument("dst"), w.Argument("src"), w.Argument("dstStep"), w.Argument("srcStep"), w.Argument("rows")
	w.Label("row")
	for i := range w.most.Vectors {
		v := w.Vector()
		w.VMOVUPS(operand.Mem{Base: src, Disp: i * w.Width}, v)
		w.VMOVUPS(v, operand.Mem{Base: dst, Disp: i * w.Width})
	}
	w.ADDQ(srcStep, src)
	w.ADDQ(dstStep, dst)
	w.DECQ(rows)
	w.JNZ(operand.LabelRef("row"))
	w.End()
}

// prefetchRows emits a kernel that prefetches rows of one tile's width into the L2 cache. It touches the last byte
// of each cache line's worth of a row, because the first bytes share a line with the previous panel.
func (w *writer) prefetchRows() {
	w.Begin("prefetchRows", "func(src uintptr, step, rows int)", "prefetches rows of a tile's width; the step is in bytes.")
	src, step, rows := w.Argument("src"), w.Argument("step"), w.Argument("rows")
	const line = 64
	w.Label("row")
	for at := line - 1; at < w.most.Vectors*w.Width; at += line {
		w.PREFETCHT1(operand.Mem{Base: src, Disp: at})
	}
	w.ADDQ(step, src)
	w.DECQ(rows)
	w.JNZ(operand.LabelRef("row"))
	w.RET()
}

// widenRows emits a kernel that converts rows of bfloat16 to float32.
func (w *writer) widenRows() {
	w.Begin("widenRows", "func(dst *float32, src *uint16, dstStep, srcStep, rows, vectors int)", "widens rows of bfloat16; steps are in bytes.")
	dst, src, dstStep, srcStep := w.Argument("dst"), w.Argument("src"), w.Argument("dstStep"), w.Argument("srcStep")
	rows, numbers, at := w.Argument("rows"), w.Argument("vectors"), w.GP64()
	w.IMUL3Q(operand.U8(w.Width/4), numbers, numbers)
	w.Label("row")
	w.XORQ(at, at)
	w.Label("vector")
	w.VMOVUPS(w.numbers(operand.Mem{Base: src, Index: at, Scale: 2}, 2), operand.Mem{Base: dst, Index: at, Scale: 4})
	w.ADDQ(operand.U8(w.Width/4), at)
	w.CMPQ(at, numbers)
	w.JB(operand.LabelRef("vector"))
	w.ADDQ(srcStep, src)
	w.ADDQ(dstStep, dst)
	w.DECQ(rows)
	w.JNZ(operand.LabelRef("row"))
	w.End()
}

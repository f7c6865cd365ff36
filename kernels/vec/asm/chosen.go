package main

import (
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// together is the number of matrix rows that the dot product and squared distance kernels process at a time. Those
// rows share the loads of the vector that they are compared with, and their memory latencies overlap.
const together = 4

// chosen emits the kernels that compute the dot products and squared distances between one vector and selected rows
// of a matrix.
func (w *writer) chosen() {
	w.eachChosen("dots", "adds up x·row for each chosen row.", func(x, row, acc vector) { w.VFMADD231PS(x, row, acc) })
	w.eachChosen("squaredDistances", "adds up (x − row)² for each chosen row.", func(x, row, acc vector) {
		d := w.sub(row, x)
		w.VFMADD231PS(d, d, acc)
	})
}

// eachChosen emits a kernel that computes one sum for each selected row of a matrix, such as the row's dot product
// with a vector x. term emits the code that adds one SIMD vector's contribution to acc. The kernel processes rows
// in groups and prefetches the next group. It pads the last group by repeating the last row, so that every row is
// summed in the same order.
func (w *writer) eachChosen(name, doc string, term func(x, row, acc vector)) {
	w.Begin(name, "func(dst, x, rows *float32, which *int32, count, n int)", doc)
	x, first := w.Argument("x"), w.GP64()
	w.XORQ(first, first)
	element := func(array string, i int) operand.Mem { // array[min(first+i, count−1)]
		at, last := w.GP64(), w.Argument("count")
		w.DECQ(last)
		w.LEAQ(operand.Mem{Base: first, Disp: i}, at)
		w.CMPQ(at, last)
		w.CMOVQGT(last, at)
		return operand.Mem{Base: w.Argument(array), Index: at, Scale: 4}
	}

	more := w.label("more")
	w.Label(more)
	var rows [2 * together]reg.GPVirtual
	for i := range rows {
		row := w.GP64()
		w.MOVLQSX(element("which", i), row)
		w.IMULQ(w.Address(w.Param("n")), row)
		rows[i] = w.after(w.Argument("rows"), row)
	}
	const unroll, cacheLine = 2, 64
	acc := w.accumulators(unroll*together, w.zero())
	w.loop(w.Argument("n"), unroll, func(p place) {
		v := w.load(x, p)
		for i := range together {
			if p.i*w.Width%cacheLine == 0 {
				w.PREFETCHT0(w.memory(rows[together+i], p))
			}
			term(v, w.load(rows[i], p), acc[unroll*i+p.i])
		}
	})
	for i := range together {
		w.VMOVSS(w.combine(acc[unroll*i:][:unroll], w.add).AsX(), element("dst", i))
	}
	w.ADDQ(operand.I32(together), first)
	w.CMPQ(first, w.Address(w.Param("count")))
	w.JL(operand.LabelRef(more))
	w.End()
}

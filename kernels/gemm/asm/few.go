package main

import (
	"fmt"

	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// Field offsets in gemm.strip.
const (
	stripA = 8 * iota
	stripB
	stripSums
	stripRowStep
	stripBStep
	stripSumStep
	stripRows
	stripDepth
	stripCount
	stripAhead
	stripAheadStep
	stripHalf
)

// The block size of the kernels for an A with few rows: 4 rows of A by 3 vectors of B. The 12 sums, the 3 vectors
// of B and one vector of A fill all 16 AVX2 registers.
const (
	fewRows    = 4
	fewVectors = 3
)

// few emits a matrix multiplication kernel for an A with few rows. It calls body to emit a separate loop for each
// row count and each element size of B (2 bytes for bfloat16, 4 for float32).
func (w *writer) few(name, does string, body func(name string, rows, size int)) {
	w.Begin(name, "func(t *byte)", does)
	w.Fields = w.Writer.Fields()
	for _, size := range []int{2, 4} {
		other := fmt.Sprintf("not_%d_bytes", size)
		if size == 2 {
			w.CMPB(w.At(stripHalf), operand.U8(0))
			w.JE(operand.LabelRef(other))
		}
		for rows := fewRows; rows > 0; rows-- {
			name := fmt.Sprintf("%d_rows_%d_bytes", rows, size)
			if rows > 1 {
				w.CMPQ(w.At(stripRows), operand.U8(rows))
				w.JNE(operand.LabelRef("not_" + name))
			}
			body(name, rows, size)
			w.End()
			if rows > 1 {
				w.Label("not_" + name)
			}
		}
		if size == 2 {
			w.Label(other)
		}
	}
}

// numbers loads a vector of B as float32. size is the element size of B in bytes.
func (w *writer) numbers(from operand.Mem, size int) reg.VecVirtual {
	v := w.Vector()
	if size == 4 {
		w.VMOVUPS(from, v)
		return v
	}
	w.VPMOVZXWD(from, v)
	w.VPSLLD(operand.U8(16), v, v)
	return v
}

// spread holds the registers that address up to four matrix rows: pointers to the first and the fourth row, and the
// row stride in bytes.
type spread struct{ first, fourth, step reg.GPVirtual }

func (w *writer) spread(first, step reg.GPVirtual, rows int) spread {
	s := spread{first: first, step: step}
	if rows > 3 {
		s.fourth = w.GP64()
		w.LEAQ(operand.Mem{Base: first, Index: step, Scale: 2}, s.fourth)
		w.ADDQ(step, s.fourth)
	}
	return s
}

func (s spread) row(r, disp int) operand.Mem {
	switch r {
	case 0:
		return operand.Mem{Base: s.first, Disp: disp}
	case 3:
		return operand.Mem{Base: s.fourth, Disp: disp}
	}
	return operand.Mem{Base: s.first, Index: s.step, Scale: uint8(r), Disp: disp}
}

func (w *writer) advance(s spread, bytes int) {
	w.ADDQ(operand.U8(bytes), s.first)
	if s.fourth != nil {
		w.ADDQ(operand.U8(bytes), s.fourth)
	}
}

// prefetch prefetches as much of B as one loop iteration reads.
func (w *writer) prefetch(ahead reg.GPVirtual, size int) {
	for at := 0; at < fewVectors*w.Width/4*size; at += 64 {
		w.PREFETCHT0(operand.Mem{Base: ahead, Disp: at})
	}
}

// dots emits the vectorized dot products of rows of A with three rows of a transposed B.
func (w *writer) dots(name string, rows, size int) {
	a, b := w.spread(w.Word(stripA), w.Word(stripRowStep), rows), w.spread(w.Word(stripB), w.Word(stripBStep), fewVectors)
	depth, ahead, aheadStep := w.Word(stripDepth), w.Word(stripAhead), w.Word(stripAheadStep)
	sums := w.Vectors(rows * fewVectors)
	for _, s := range sums {
		w.Zero(s)
	}
	w.Label("depth_" + name)
	w.prefetch(ahead, size)
	var bs [fewVectors]reg.VecVirtual
	for v := range bs {
		bs[v] = w.numbers(b.row(v, 0), size)
	}
	for r := range rows {
		x := w.numbers(a.row(r, 0), 4)
		for v := range bs {
			w.VFMADD231PS(bs[v], x, sums[r*fewVectors+v])
		}
	}
	w.advance(a, w.Width)
	w.advance(b, w.Width/4*size)
	w.ADDQ(aheadStep, ahead)
	w.DECQ(depth)
	w.JNZ(operand.LabelRef("depth_" + name))

	// The lanes of every sum are added in the same order. The store writes a fourth, unused value after the three
	// results.
	to := w.spread(w.Word(stripSums), w.Word(stripSumStep), rows)
	for r := range rows {
		s := sums[r*fewVectors:]
		w.VHADDPS(s[1], s[0], s[0])
		w.VHADDPS(s[2], s[2], s[2])
		w.VHADDPS(s[2], s[0], s[0])
		w.VEXTRACTF128(operand.U8(1), s[0], s[1].AsX())
		w.VADDPS(s[1].AsX(), s[0].AsX(), s[0].AsX())
		w.VMOVUPS(s[0].AsX(), to.row(r, 0))
	}
}

// wideDots is like dots, for AVX-512 and six rows of B. Each half of a vector does for one row of B what a whole
// vector does in dots, so the results have the same bits.
func (w *writer) wideDots(name string, rows, size int) {
	a, low := w.spread(w.Word(stripA), w.Word(stripRowStep), rows), w.spread(w.Word(stripB), w.Word(stripBStep), 2*fewVectors)
	high := spread{first: low.fourth, step: low.step}
	depth, ahead, aheadStep := w.Word(stripDepth), w.Word(stripAhead), w.Word(stripAheadStep)
	sums := w.Vectors(rows * fewVectors)
	for _, s := range sums {
		w.Zero(s)
	}
	w.Label("depth_" + name)
	w.prefetch(ahead, size)
	var bs [fewVectors]reg.VecVirtual
	for v := range bs {
		bs[v] = w.halves(low.row(v, 0), high.row(v, 0), size)
	}
	for r := range rows {
		x := w.Vector()
		w.VBROADCASTF32X8(a.row(r, 0), x)
		for v := range bs {
			w.VFMADD231PS(bs[v], x, sums[r*fewVectors+v])
		}
	}
	w.advance(a, w.Width/2)
	w.advance(low, w.Width/8*size)
	w.ADDQ(aheadStep, ahead)
	w.DECQ(depth)
	w.JNZ(operand.LabelRef("depth_" + name))

	to := w.spread(w.Word(stripSums), w.Word(stripSumStep), rows)
	for r := range rows {
		s, swapped := sums[r*fewVectors:], w.Vector()
		quarters := w.addNeighbors(w.addNeighbors(s[0], s[1]), w.addNeighbors(s[2], s[2]))
		w.VSHUFF32X4(operand.U8(0b10110001), quarters, quarters, swapped)
		total := w.Binary(w.VADDPS, swapped, quarters)
		w.VEXTRACTF32X4(operand.U8(0), total, to.row(r, 0))
		w.VEXTRACTF32X4(operand.U8(2), total, to.row(r, 4*fewVectors))
	}
}

// halves loads 8 elements of B from each of two addresses as one AVX-512 vector of float32. size is the element size
// of B in bytes.
func (w *writer) halves(low, high operand.Mem, size int) reg.VecVirtual {
	v := w.Vector()
	if size == 4 {
		w.VBROADCASTF32X8(low, v)
		w.VINSERTF32X8(operand.U8(1), high, v, v)
		return v
	}
	w.VBROADCASTI32X4(low, v)
	w.VINSERTI32X4(operand.U8(1), high, v, v)
	w.VPMOVZXWD(v.AsY(), v)
	w.VPSLLD(operand.U8(16), v, v)
	return v
}

// addNeighbors computes VHADDPS, which AVX-512 lacks.
func (w *writer) addNeighbors(x, y reg.VecVirtual) reg.VecVirtual {
	even, odd := w.Vector(), w.Vector()
	w.VSHUFPS(operand.U8(0b10001000), y, x, even)
	w.VSHUFPS(operand.U8(0b11011101), y, x, odd)
	return w.Binary(w.VADDPS, odd, even)
}

// sweep emits the kernel loop for an A with few rows and a B that is not transposed. The loop moves along several
// rows of B, three vectors of columns at a time, and adds their products with A to the partial sums in memory. size
// is the element size of B in bytes.
func (w *writer) sweep(name string, rows, size int) {
	to := w.spread(w.Word(stripSums), w.Word(stripSumStep), rows)
	rowStep, bStep, column, count := w.Word(stripRowStep), w.Word(stripBStep), w.Word(stripB), w.Word(stripCount)
	w.Label("columns_" + name)
	sums := w.Vectors(rows * fewVectors)
	for i, s := range sums {
		w.VMOVUPS(to.row(i/fewVectors, i%fewVectors*w.Width), s)
	}
	a, b, ahead, depth := w.spread(w.Word(stripA), rowStep, rows), w.GP64(), w.Word(stripAhead), w.Word(stripDepth)
	w.MOVQ(column, b)
	w.Label("depth_" + name)
	w.prefetch(ahead, size)
	var bs [fewVectors]reg.VecVirtual
	for v := range bs {
		bs[v] = w.numbers(operand.Mem{Base: b, Disp: v * w.Width / 4 * size}, size)
	}
	for r := range rows {
		x := w.Vector()
		w.VBROADCASTSS(a.row(r, 0), x)
		for v := range bs {
			w.VFMADD231PS(bs[v], x, sums[r*fewVectors+v])
		}
	}
	w.advance(a, 4)
	w.ADDQ(bStep, b)
	w.ADDQ(bStep, ahead)
	w.DECQ(depth)
	w.JNZ(operand.LabelRef("depth_" + name))
	for i, s := range sums {
		w.VMOVUPS(s, to.row(i/fewVectors, i%fewVectors*w.Width))
	}
	w.advance(to, fewVectors*w.Width)
	w.ADDQ(operand.U8(fewVectors*w.Width/4*size), column)
	w.ADDQ(w.Word(stripAheadStep), w.At(stripAhead))
	w.DECQ(count)
	w.JNZ(operand.LabelRef("columns_" + name))
}

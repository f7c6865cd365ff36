package main

import (
	"fmt"

	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"

	"github.com/gorun-ml/gorun/kernels/internal/assembly"
)

// Field offsets in gemm.int8Tile.
const (
	int8A = 8 * iota
	int8B
	int8RowCount
	int8Depth
	int8Panels
	int8PanelStep
	int8Ahead
	int8AheadStep
	int8Sums
)

// The layouts of gemm.group and gemm.int8Block. Offsets and sizes are in bytes.
const (
	groupValues = 32
	groupScale  = 2 * groupValues
	groupBytes  = groupScale + 4

	int8Rows    = 4
	int8Streams = 4
	int8Vectors = 2
	int8Cols    = 8 * int8Vectors
	blockScales = groupValues * int8Cols
	blockBytes  = blockScales + 2*int8Cols
)

// generateInt8 returns the files with the kernels that only text generation uses: those for 8-bit weights, and the
// AVX-512 dot products.
func generateInt8() (assembly.Files, error) {
	w := &writer{Writer: assembly.New()}
	w.Width = assembly.AVX2
	w.quantize()
	w.int8Kernel(w.int8Tile)
	w.Width = assembly.AVX512
	w.int8Kernel(w.int8TileVNNI)
	w.few("dots", "multiplies at most 4 rows of A by 6 rows of a transposed B.", w.wideDots)
	return w.Files("gemm", "int8tile")
}

// int8Kernel emits a function that runs the code that tile emits for the number of rows in its argument.
func (w *writer) int8Kernel(tile func(rows int)) {
	w.Begin("int8Tile", "func(t *byte)", "adds to sums the products of at most 4 rows of groups and 4 panels of 8-bit weights.")
	w.Fields = w.Writer.Fields()
	for rows := 1; rows <= int8Rows; rows++ {
		more := fmt.Sprintf("more_than_%d_rows", rows)
		if rows < int8Rows {
			w.CMPQ(w.At(int8RowCount), operand.U8(rows))
			w.JNE(operand.LabelRef(more))
		}
		tile(rows)
		w.End()
		if rows < int8Rows {
			w.Label(more)
		}
	}
}

// int8Tile emits the loop that multiplies the given number of rows of A by 8-bit weights. It advances along the K
// dimension in blocks of 32, and at each position visits several panels (16 columns of weights each) in turn. The
// integer sums of a block stay in registers. They can't overflow, because 32 · 127 · 32767 < 2³¹.
func (w *writer) int8Tile(rows int) {
	depth, rowStep := w.Word(int8Depth), w.GP64()
	w.IMUL3Q(operand.U8(groupBytes), depth, rowStep)
	a, first, firstAhead := w.spread(w.Word(int8A), rowStep, rows), w.Word(int8B), w.Word(int8Ahead)
	loop, nextPanel := fmt.Sprintf("depth_%d_rows", rows), fmt.Sprintf("panel_%d_rows", rows)
	w.Label(loop)
	b, ahead, totals, panels := w.GP64(), w.GP64(), w.GP64(), w.Word(int8Panels)
	w.MOVQ(first, b)
	w.MOVQ(firstAhead, ahead)
	w.LEAQ(w.At(int8Sums), totals)
	w.Label(nextPanel)
	sums := make([]reg.VecVirtual, rows*int8Vectors)
	for pair := range groupValues / 2 {
		at := pair * 2 * int8Cols
		if at%64 == 0 {
			w.PREFETCHT0(operand.Mem{Base: ahead, Disp: at})
		}
		weights := w.Vectors(int8Vectors)
		for v := range weights {
			w.VPMOVSXBW(operand.Mem{Base: b, Disp: at + v*w.Width/2}, weights[v])
		}
		for r := range rows {
			x := w.Vector()
			w.VPBROADCASTD(a.row(r, 4*pair), x)
			for v := range weights {
				product, sum := w.Binary(w.VPMADDWD, weights[v], x), &sums[r*int8Vectors+v]
				if pair == 0 {
					*sum = product
				} else {
					w.VPADDD(product, *sum, *sum)
				}
			}
		}
	}
	w.PREFETCHT0(operand.Mem{Base: ahead, Disp: blockScales})
	var scales [int8Vectors]reg.VecVirtual
	for v := range scales {
		scales[v] = w.numbers(operand.Mem{Base: b, Disp: blockScales + v*w.Width/2}, 2)
	}
	for r := range rows {
		scale := w.Vector()
		w.VBROADCASTSS(a.row(r, groupScale), scale)
		for v := range scales {
			w.addScaled(operand.Mem{Base: totals, Disp: (r*int8Vectors + v) * w.Width}, sums[r*int8Vectors+v], scales[v], scale)
		}
	}
	w.ADDQ(w.At(int8PanelStep), b)
	w.ADDQ(w.At(int8PanelStep), ahead)
	w.ADDQ(operand.U32(4*int8Rows*int8Cols), totals)
	w.DECQ(panels)
	w.JNZ(operand.LabelRef(nextPanel))
	w.advance(a, groupBytes)
	w.ADDQ(operand.U32(blockBytes), first)
	w.ADDQ(w.At(int8AheadStep), firstAhead)
	w.DECQ(depth)
	w.JNZ(operand.LabelRef(loop))
}

// int8TileVNNI is like int8Tile, for AVX-512 VNNI, and gives the same bits. A vector holds a row of a panel. All panels
// are multiplied at once, so that each value of A is loaded once and enough independent sums are in flight. If there
// are fewer than int8Streams panels, the first is multiplied again in place of the missing ones.
func (w *writer) int8TileVNNI(rows int) {
	depth, rowStep := w.Word(int8Depth), w.GP64()
	w.IMUL3Q(operand.U8(groupBytes), depth, rowStep)
	a, b, ahead := w.spread(w.Word(int8A), rowStep, rows), w.Word(int8B), w.Word(int8Ahead)
	var offsets [int8Streams]reg.GPVirtual // from the first panel
	for s := range offsets {
		offsets[s] = w.GP64()
		w.IMUL3Q(operand.U8(s), w.At(int8PanelStep), offsets[s])
		if s > 0 {
			w.CMPQ(w.At(int8Panels), operand.U8(s))
			w.CMOVQLE(offsets[0], offsets[s])
		}
	}
	panel := func(first reg.GPVirtual, s, at int) operand.Mem {
		return operand.Mem{Base: first, Index: offsets[s], Scale: 1, Disp: at}
	}
	loop := fmt.Sprintf("depth_%d_rows", rows)
	w.Label(loop)
	sums := make([]reg.VecVirtual, int8Streams*rows)
	for pair := range groupValues / 2 {
		at, x := pair*2*int8Cols, w.Vectors(rows)
		for r := range x {
			w.VPBROADCASTD(a.row(r, 4*pair), x[r])
		}
		for s := range int8Streams {
			if at%64 == 0 {
				w.PREFETCHT0(panel(ahead, s, at))
			}
			weights := w.Vector()
			w.VPMOVSXBW(panel(b, s, at), weights)
			for r := range x {
				if sum := &sums[s*rows+r]; pair == 0 {
					*sum = w.Binary(w.VPMADDWD, weights, x[r])
				} else {
					w.VPDPWSSD(weights, x[r], *sum)
				}
			}
		}
	}
	rowScales := w.Vectors(rows)
	for r, scale := range rowScales {
		w.VBROADCASTSS(a.row(r, groupScale), scale)
	}
	for s := range int8Streams {
		w.PREFETCHT0(panel(ahead, s, blockScales))
		scales := w.numbers(panel(b, s, blockScales), 2)
		for r, scale := range rowScales {
			w.addScaled(w.At(int8Sums+(s*int8Rows+r)*w.Width), sums[s*rows+r], scales, scale)
		}
	}
	w.advance(a, groupBytes)
	w.ADDQ(operand.U32(blockBytes), b)
	w.ADDQ(w.At(int8AheadStep), ahead)
	w.DECQ(depth)
	w.JNZ(operand.LabelRef(loop))
}

// addScaled adds the integers in sum, times the scales of both operands, to the floats at total. It overwrites sum.
func (w *writer) addScaled(total operand.Mem, sum, columnScales, rowScale reg.VecVirtual) {
	w.VCVTDQ2PS(sum, sum)
	w.VFMADD213PS(total, w.Binary(w.VMULPS, columnScales, rowScale), sum)
	w.VMOVUPS(sum, total)
}

// quantize emits the vectorized form of gemm.plainQuantize.
func (w *writer) quantize() {
	w.Begin("quantize", "func(dst *byte, src *float32, n int, limit, minScale float32)", "rounds n groups of 32 values to integers in [-limit, limit].")
	dst, src, n := w.Argument("dst"), w.Argument("src"), w.Argument("n")
	limit, minScale := w.Copies("limit"), w.Copies("minScale")
	magnitude, infinity, dropped, one := w.bits(0x7fffffff), w.bits(0x7f800000), w.bits(0xffff), w.bits(0x3f800000)
	w.Label("group")
	values, scale, other := w.Vectors(groupValues/8), w.Vector(), w.Vector()
	w.Zero(scale)
	for i, v := range values {
		w.VMOVUPS(operand.Mem{Base: src, Disp: i * w.Width}, v)
		w.VPAND(magnitude, v, other)
		w.VPMAXUD(other, scale, scale)
	}
	w.VPERM2I128(operand.U8(1), scale, scale, other)
	w.VPMAXUD(other, scale, scale)
	for _, swap := range []operand.U8{0b01001110, 0b10110001} {
		w.VPSHUFD(swap, scale, other)
		w.VPMAXUD(other, scale, scale)
	}
	w.VPMINUD(infinity, scale, scale)
	w.VDIVPS(limit, scale, scale)
	w.VMAXPS(minScale, scale, scale)
	w.VPADDD(dropped, scale, scale)
	w.VPANDN(scale, dropped, scale)
	w.VMOVSS(scale.AsX(), operand.Mem{Base: dst, Disp: groupScale})
	inverse := w.Binary(w.VDIVPS, scale, one)
	for _, v := range values {
		w.VMULPS(inverse, v, v)
		w.VCVTPS2DQ(v, v)
	}
	for i := 0; i < len(values); i += 2 {
		packed := w.Binary(w.VPACKSSDW, values[i+1], values[i])
		w.VPERMQ(operand.U8(0b11011000), packed, packed) // packing interleaves the 128-bit halves
		w.VMOVDQU(packed, operand.Mem{Base: dst, Disp: i * w.Width / 2})
	}
	w.ADDQ(operand.U32(4*groupValues), src)
	w.ADDQ(operand.U8(groupBytes), dst)
	w.DECQ(n)
	w.JNZ(operand.LabelRef("group"))
	w.End()
}

// bits returns a vector with the given bits in every lane.
func (w *writer) bits(lane uint32) reg.VecVirtual {
	r, v := w.GP32(), w.Vector()
	w.MOVL(operand.U32(lane), r)
	w.VMOVD(r, v.AsX())
	w.VPBROADCASTD(v.AsX(), v)
	return v
}

package main

import (
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"

	"github.com/gorun-ml/gorun/kernels/internal/assembly"
)

// Field offsets in conv.tile.
const (
	tileA          = 0
	tileB          = 8  // a pointer for each vector
	tileC          = 32 // likewise
	tileTable      = 56
	tileDepth      = 64
	tileRows       = 72
	tileVectors    = 80
	tileCStep      = 88
	tileBias       = 96
	tileAccumulate = 104
	tileReLU       = 112
	tileMasks      = 120 // 32 bytes for each vector
)

// image emits the kernel for one tile of a convolution's output, a small block whose sums fit in registers. Each
// row of the tile is one output channel. The kernel loads vectors of input pixels through an offset table and
// multiplies them by one weight per row.
func (w *writer) image() {
	w.start("image", "computes a tile of a convolution.")
	w.Each(w.tile, tileRows, tileVectors, func(name string, s assembly.Size) {
		sums := w.Vectors(s.Rows * s.Vectors)
		for _, v := range sums {
			w.Zero(v)
		}
		c := make([]reg.GPVirtual, s.Vectors)
		w.prefetch(c, s)
		b := make([]reg.GPVirtual, s.Vectors)
		for v := range b {
			b[v] = w.Word(tileB + 8*v)
		}
		a, table, depth := w.Word(tileA), w.Word(tileTable), w.Word(tileDepth)
		w.Label("depth_" + name)
		atB, atA := w.GP64(), w.GP64()
		w.MOVLQSX(operand.Mem{Base: table}, atB)
		w.MOVLQSX(operand.Mem{Base: table, Disp: 4}, atA)
		pixels := w.Vectors(s.Vectors)
		for v := range pixels {
			w.VMOVUPS(operand.Mem{Base: b[v], Index: atB, Scale: 1}, pixels[v])
		}
		for r := range s.Rows {
			one := w.Vector()
			w.VBROADCASTSS(operand.Mem{Base: a, Index: atA, Scale: 1, Disp: 4 * r}, one)
			for v := range pixels {
				w.VFMADD231PS(pixels[v], one, sums[r*s.Vectors+v])
			}
		}
		w.ADDQ(operand.U8(8), table)
		w.DECQ(depth)
		w.JNZ(operand.LabelRef("depth_" + name))
		masks := make([]int, s.Vectors)
		for v := range masks {
			masks[v] = tileMasks + 32*v
		}
		w.Parts(name, masks, func(name string, masked bool) { w.finish(name, s, sums, masked) })
	})
}

// prefetch emits prefetches for the output elements that a tile's sums will be added to. Computing other tiles may
// have evicted those elements from the L1 cache.
func (w *writer) prefetch(c []reg.GPVirtual, s assembly.Size) {
	cStep := w.Word(tileCStep)
	for v := range c {
		c[v] = w.Word(tileC + 8*v)
		for range s.Rows {
			w.PREFETCHT0(operand.Mem{Base: c[v]})
			w.ADDQ(cStep, c[v])
		}
	}
}

// finish emits the end of the convolution kernel. That code adds the existing output values and the bias, if
// required, to the sums in registers, stores the sums, and returns.
func (w *writer) finish(name string, s assembly.Size, sums []reg.VecVirtual, masked bool) {
	cStep := w.Word(tileCStep)
	masks := make([]reg.Register, s.Vectors)
	if w.Wide() {
		for v := range masks {
			masks[v] = w.Mask(tileMasks + 32*v)
		}
	}
	maskOf := func(v int) reg.Register {
		if w.Wide() || !masked {
			return masks[v]
		}
		return w.Mask(tileMasks + 32*v) // no registers are free to hold the masks
	}

	w.CMPQ(w.At(tileAccumulate), operand.U8(0))
	w.JE(operand.LabelRef("fresh_" + name))
	for v := range s.Vectors {
		c, mask := w.Word(tileC+8*v), maskOf(v)
		for r := range s.Rows {
			old := w.Vector()
			w.LoadMasked(operand.Mem{Base: c}, mask, old)
			w.VADDPS(old, sums[r*s.Vectors+v], sums[r*s.Vectors+v])
			w.ADDQ(cStep, c)
		}
	}
	w.Label("fresh_" + name)

	bias := w.Word(tileBias)
	w.TESTQ(bias, bias)
	w.JZ(operand.LabelRef("unbiased_" + name))
	for r := range s.Rows {
		one := w.Vector()
		w.VBROADCASTSS(operand.Mem{Base: bias, Disp: 4 * r}, one)
		for v := range s.Vectors {
			w.VADDPS(one, sums[r*s.Vectors+v], sums[r*s.Vectors+v])
		}
	}
	w.Label("unbiased_" + name)

	w.CMPQ(w.At(tileReLU), operand.U8(0))
	w.JE(operand.LabelRef("linear_" + name))
	zero := w.Vector()
	w.Zero(zero)
	for _, v := range sums {
		w.VMAXPS(v, zero, v) // this operand order propagates NaN
	}
	w.Label("linear_" + name)

	for v := range s.Vectors {
		c, mask := w.Word(tileC+8*v), maskOf(v)
		for r := range s.Rows {
			w.StoreMasked(sums[r*s.Vectors+v], mask, operand.Mem{Base: c})
			w.ADDQ(cStep, c)
		}
	}
	w.End()
}

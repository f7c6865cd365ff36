package main

import (
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"

	"github.com/gorun-ml/gorun/kernels/internal/assembly"
)

// Field offsets in conv.filterTile.
const (
	filterX       = 0 // a pointer for each row
	filterG       = 48
	filterC       = 56
	filterTable   = 64
	filterDepth   = 72
	filterRows    = 80
	filterVectors = 88
	filterGStep   = 96
	filterCStep   = 104
	filterFresh   = 112
)

// gradient emits the kernel for one tile of the filter gradient, a small block whose sums fit in registers. Each
// row of the tile is one filter element. For each row, the kernel loads an input pixel through an offset table and
// multiplies it by a vector of output gradient channels.
func (w *writer) gradient() {
	w.start("gradient", "computes a tile of the gradient of a filter.")
	w.Each(w.filter, filterRows, filterVectors, func(name string, s assembly.Size) {
		sums := w.Vectors(s.Rows * s.Vectors)
		for _, v := range sums {
			w.Zero(v)
		}
		x := make([]reg.GPVirtual, s.Rows)
		for r := range x {
			x[r] = w.Word(filterX + 8*r)
		}
		g, gStep := w.Word(filterG), w.Word(filterGStep)
		table, depth := w.Word(filterTable), w.Word(filterDepth)
		w.Label("depth_" + name)
		at := w.GP64()
		w.MOVLQSX(operand.Mem{Base: table}, at)
		channels := w.Vectors(s.Vectors)
		for v := range channels {
			w.VMOVUPS(operand.Mem{Base: g, Disp: v * w.Width}, channels[v])
		}
		for r := range x {
			one := w.Vector()
			w.VBROADCASTSS(operand.Mem{Base: x[r], Index: at, Scale: 1}, one)
			for v := range channels {
				w.VFMADD231PS(channels[v], one, sums[r*s.Vectors+v])
			}
		}
		w.ADDQ(operand.U8(4), table)
		w.ADDQ(gStep, g)
		w.DECQ(depth)
		w.JNZ(operand.LabelRef("depth_" + name))

		cStep := w.Word(filterCStep)
		w.CMPQ(w.At(filterFresh), operand.U8(0))
		w.JNE(operand.LabelRef("fresh_" + name))
		c := w.Word(filterC)
		for r := range s.Rows {
			for v := range s.Vectors {
				w.VADDPS(operand.Mem{Base: c, Disp: v * w.Width}, sums[r*s.Vectors+v], sums[r*s.Vectors+v])
			}
			w.ADDQ(cStep, c)
		}
		w.Label("fresh_" + name)
		c = w.Word(filterC)
		for r := range s.Rows {
			for v := range s.Vectors {
				w.VMOVUPS(sums[r*s.Vectors+v], operand.Mem{Base: c, Disp: v * w.Width})
			}
			w.ADDQ(cStep, c)
		}
		w.End()
	})
}

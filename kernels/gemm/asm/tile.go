package main

import (
	"fmt"

	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"

	"github.com/gorun-ml/gorun/kernels/internal/assembly"
)

// Field offsets in gemm.tile.
const (
	atA = 8 * iota
	atB
	atC
	atBias
	atRowStep
	atDepthStep
	atBStep
	atCStep
	atDepth
	atWhole
	atRows
	atVectors
	atMask
	atAlpha = atMask + 64
	atBeta  = atAlpha + 4
	atReLU  = atBeta + 4
)

// tile emits the kernel that computes one tile of C, a block that is small enough to be accumulated in registers.
// The kernel has a separate loop for each tile size.
func (w *writer) tile() {
	does := fmt.Sprintf("computes one tile of at most %d rows and %d vectors.", w.most.Rows, w.most.Vectors)
	if w.paired {
		w.BeginAlone("tileBFloat16", "func(t *byte)", does)
	} else {
		w.Begin("tile", "func(t *byte)", does)
	}
	w.Fields = w.Writer.Fields()
	w.mask = w.Mask(atMask)
	w.Each(w.most, atRows, atVectors, w.product)
}

// maskOf returns the SIMD lane mask for vector v of a tile row that has the given number of vectors. Only the last
// vector can be partly filled, so the result is nil for the others, and also if masked is false.
func (w *writer) maskOf(v, vectors int, masked bool) reg.Register {
	if masked && v == vectors-1 {
		return w.mask
	}
	return nil
}

// product emits the code for one tile of C of size s: the loop over the K dimension, which keeps all sums in
// registers, and the code that stores them. With AVX2, it uses unmasked loads for as long as they stay within B.
func (w *writer) product(name string, s assembly.Size) {
	rows, vectors := s.Rows, s.Vectors
	sums := w.Vectors(rows * vectors)
	for _, s := range sums {
		w.Zero(s)
	}
	d := w.operands(rows)
	d.depth = w.Word(atDepth)
	if w.Wide() {
		w.depth("depth_"+name, d, sums, vectors, true)
	} else {
		rest := d.depth
		d.depth = w.Word(atWhole)
		w.SUBQ(d.depth, rest)
		w.TESTQ(d.depth, d.depth)
		w.JZ(operand.LabelRef("rest_" + name))
		w.depth("whole_depth_"+name, d, sums, vectors, false)
		w.Label("rest_" + name)
		w.TESTQ(rest, rest)
		w.JZ(operand.LabelRef("done_" + name))
		d.depth = rest
		w.depth("depth_"+name, d, sums, vectors, true)
		w.Label("done_" + name)
	}
	w.Parts(name, []int{atMask}, func(name string, masked bool) { w.finish(name, rows, vectors, sums, masked) })
}

// operands holds the registers with a tile's positions in A and B, their strides and the remaining depth.
type operands struct {
	a                                []reg.GPVirtual // one per three rows, because an address can add the stride once or twice
	b                                reg.GPVirtual
	rowStep, depthStep, bStep, depth reg.GPVirtual
}

func (w *writer) operands(rows int) operands {
	d := operands{rowStep: w.Word(atRowStep), depthStep: w.Word(atDepthStep), bStep: w.Word(atBStep), b: w.Word(atB), a: []reg.GPVirtual{w.Word(atA)}}
	for i := 3; i < rows; i += 3 {
		p := w.GP64()
		w.LEAQ(operand.Mem{Base: d.a[len(d.a)-1], Index: d.rowStep, Scale: 2}, p)
		w.ADDQ(d.rowStep, p)
		d.a = append(d.a, p)
	}
	return d
}

// depth emits a tile's multiply-add loop over the K dimension. The register d.depth holds the number of iterations,
// and is counted down to 0.
func (w *writer) depth(label string, d operands, sums []reg.VecVirtual, vectors int, masked bool) {
	w.Label(label)
	bs := w.Vectors(vectors)
	for v := range bs {
		w.LoadMasked(operand.Mem{Base: d.b, Disp: v * w.Width}, w.maskOf(v, vectors, masked), bs[v])
	}
	for r := range len(sums) / vectors {
		at := operand.Mem{Base: d.a[r/3]}
		if r%3 > 0 {
			at.Index, at.Scale = d.rowStep, uint8(r%3)
		}
		one := w.Vector()
		w.VBROADCASTSS(at, one)
		for v := range bs {
			if w.paired {
				w.multiplyPairs(bs[v], one, sums[r*vectors+v])
			} else {
				w.VFMADD231PS(bs[v], one, sums[r*vectors+v])
			}
		}
	}
	for _, p := range d.a {
		w.ADDQ(d.depthStep, p)
	}
	w.ADDQ(d.bStep, d.b)
	w.DECQ(d.depth)
	w.JNZ(operand.LabelRef(label))
}

// finish scales the sums, adds the previous C and the bias, stores the result, and returns.
func (w *writer) finish(name string, rows, vectors int, sums []reg.VecVirtual, masked bool) {
	alpha := w.Vector()
	w.VBROADCASTSS(w.At(atAlpha), alpha)
	for _, s := range sums {
		w.VMULPS(alpha, s, s)
	}
	c, cStep := w.GP64(), w.GP64()
	w.MOVQ(w.At(atCStep), cStep)

	bits := w.GP32()
	w.MOVL(w.At(atBeta), bits)
	w.ADDL(bits, bits) // shift out the sign, so that -0 counts as 0
	w.JZ(operand.LabelRef("fresh_" + name))
	w.MOVQ(w.At(atC), c)
	beta := w.Vector()
	w.VBROADCASTSS(w.At(atBeta), beta)
	for r := range rows {
		for v := range vectors {
			old := w.Vector()
			w.LoadMasked(operand.Mem{Base: c, Disp: v * w.Width}, w.maskOf(v, vectors, masked), old)
			w.VFMADD231PS(old, beta, sums[r*vectors+v])
		}
		w.ADDQ(cStep, c)
	}
	w.Label("fresh_" + name)

	bias := w.GP64()
	w.MOVQ(w.At(atBias), bias)
	w.TESTQ(bias, bias)
	w.JZ(operand.LabelRef("unbiased_" + name))
	for v := range vectors {
		add := w.Vector()
		w.LoadMasked(operand.Mem{Base: bias, Disp: v * w.Width}, w.maskOf(v, vectors, masked), add)
		for r := range rows {
			w.VADDPS(add, sums[r*vectors+v], sums[r*vectors+v])
		}
	}
	w.Label("unbiased_" + name)

	w.CMPL(w.At(atReLU), operand.U8(0))
	w.JE(operand.LabelRef("linear_" + name))
	zero := w.Vector()
	w.Zero(zero)
	for _, s := range sums {
		w.VMAXPS(s, zero, s) // this operand order propagates NaN
	}
	w.Label("linear_" + name)

	w.MOVQ(w.At(atC), c)
	for r := range rows {
		for v := range vectors {
			w.StoreMasked(sums[r*vectors+v], w.maskOf(v, vectors, masked), operand.Mem{Base: c, Disp: v * w.Width})
		}
		w.ADDQ(cStep, c)
	}
	w.End()
}

package main

import (
	"fmt"

	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"

	"github.com/gorun-ml/gorun/kernels/internal/assembly"
)

// Field offsets in gemm.tile and dgemm.tile.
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
	atAhead
	atAheadStep
	atMask
	atAlpha = atMask + 64
	atReLU  = atAlpha + 8 // in gemm.tile only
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
	w.prefetchC(s)
	d := w.operands(rows)
	rest := w.Word(atDepth)
	if !w.Wide() {
		whole := w.Word(atWhole)
		w.SUBQ(whole, rest)
		w.depth("whole_depth_"+name, d, whole, sums, vectors, false)
	}
	w.depth("depth_"+name, d, rest, sums, vectors, true)
	w.Parts(name, []int{atMask}, func(name string, masked bool) { w.finish(name, rows, vectors, sums, masked) })
}

// prefetchC emits prefetches for the tile's elements of C, which then arrive while the sums are computed.
func (w *writer) prefetchC(s assembly.Size) {
	c, cStep := w.Word(atC), w.Word(atCStep)
	for range s.Rows {
		for at := 0; at < s.Vectors*w.Width; at += line {
			w.PREFETCHT0(operand.Mem{Base: c, Disp: at})
		}
		w.ADDQ(cStep, c)
	}
}

// operands holds the registers with a tile's positions in A and B, and their strides.
type operands struct {
	a, b, ahead                 reg.GPVirtual
	rowSteps                    map[int]reg.GPVirtual // the odd multiples of A's row stride
	depthStep, bStep, aheadStep reg.GPVirtual
}

func (w *writer) operands(rows int) operands {
	d := operands{a: w.Word(atA), b: w.Word(atB), ahead: w.Word(atAhead), rowSteps: make(map[int]reg.GPVirtual)}
	d.depthStep, d.bStep, d.aheadStep = w.Word(atDepthStep), w.Word(atBStep), w.Word(atAheadStep)
	for odd := 1; odd < rows; odd += 2 {
		d.rowSteps[odd] = w.GP64()
		w.IMUL3Q(operand.U8(odd), w.At(atRowStep), d.rowSteps[odd])
	}
	return d
}

// row returns the address of the current element of row r of A.
func (d operands) row(r int) operand.Mem {
	if r == 0 {
		return operand.Mem{Base: d.a}
	}
	scale := r & -r
	return operand.Mem{Base: d.a, Index: d.rowSteps[r/scale], Scale: uint8(scale)}
}

// depth emits a tile's multiply-add loop over the K dimension. The register at holds the number of iterations, and is
// overwritten. It becomes the negative offset from the end of B, so that one instruction advances B and ends the loop.
func (w *writer) depth(label string, d operands, at reg.GPVirtual, sums []reg.VecVirtual, vectors int, masked bool) {
	w.IMULQ(d.bStep, at)
	w.ADDQ(at, d.b)
	w.NEGQ(at)
	w.JZ(operand.LabelRef("after_" + label))
	w.Label(label)
	bs := w.Vectors(vectors)
	for v := range bs {
		w.LoadMasked(operand.Mem{Base: d.b, Index: at, Scale: 1, Disp: v * w.Width}, w.maskOf(v, vectors, masked), bs[v])
	}
	for r := range len(sums) / vectors {
		one := w.Vector()
		w.element().broadcast(d.row(r), one)
		for v := range bs {
			if w.paired {
				w.multiplyPairs(bs[v], one, sums[r*vectors+v])
			} else {
				w.element().multiplyAdd(bs[v], one, sums[r*vectors+v])
			}
		}
	}
	w.PREFETCHT1(operand.Mem{Base: d.ahead})
	w.ADDQ(d.aheadStep, d.ahead)
	w.ADDQ(d.depthStep, d.a)
	w.ADDQ(d.bStep, at)
	w.JNZ(operand.LabelRef(label))
	w.Label("after_" + label)
}

// finish scales the sums, adds the previous C and the bias, stores the result, and returns.
func (w *writer) finish(name string, rows, vectors int, sums []reg.VecVirtual, masked bool) {
	alpha := w.Vector()
	w.element().broadcast(w.At(atAlpha), alpha)
	for _, s := range sums {
		w.element().multiply(alpha, s, s)
	}
	c, cStep := w.GP64(), w.GP64()
	w.MOVQ(w.At(atCStep), cStep)

	atBeta := atAlpha + w.element().bytes
	w.testZero(atBeta)
	w.JZ(operand.LabelRef("fresh_" + name))
	w.MOVQ(w.At(atC), c)
	beta := w.Vector()
	w.element().broadcast(w.At(atBeta), beta)
	for r := range rows {
		for v := range vectors {
			old := w.Vector()
			w.LoadMasked(operand.Mem{Base: c, Disp: v * w.Width}, w.maskOf(v, vectors, masked), old)
			w.element().multiplyAdd(old, beta, sums[r*vectors+v])
		}
		w.ADDQ(cStep, c)
	}
	w.Label("fresh_" + name)

	if !w.double {
		w.biasAndReLU(name, rows, vectors, sums, masked)
	}

	w.MOVQ(w.At(atC), c)
	for r := range rows {
		for v := range vectors {
			w.StoreMasked(sums[r*vectors+v], w.maskOf(v, vectors, masked), operand.Mem{Base: c, Disp: v * w.Width})
		}
		w.ADDQ(cStep, c)
	}
	w.End()
}

// testZero sets the zero flag if the floating-point field at the given offset is 0 or -0. It shifts out the sign.
func (w *writer) testZero(at int) {
	if w.double {
		bits := w.Word(at)
		w.ADDQ(bits, bits)
		return
	}
	bits := w.GP32()
	w.MOVL(w.At(at), bits)
	w.ADDL(bits, bits)
}

// biasAndReLU adds the bias to float32 sums and applies ReLU, if the tile asks for them.
func (w *writer) biasAndReLU(name string, rows, vectors int, sums []reg.VecVirtual, masked bool) {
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
}

package main

import (
	"math"
	"slices"

	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// Field offsets in conv.sandwich.
const (
	sandwichFrom    = 0
	sandwichTo      = 8
	sandwichFromRow = 16
	sandwichFromCol = 24
	sandwichToRow   = 32
	sandwichToCol   = 40
	sandwichVectors = 48
	sandwichLeast   = 56
)

// The transform matrices of Winograd's F(2×2, 3×3). Every row needs a positive coefficient to start its sum, so the
// last row of ofInput and the last column of ofResult have the opposite sign from the paper.
var (
	ofInput  = [][]float64{{1, 0, -1, 0}, {0, 1, 1, 0}, {0, -1, 1, 0}, {0, -1, 0, 1}}
	ofFilter = [][]float64{{1, 0, 0}, {.5, .5, .5}, {.5, -.5, .5}, {0, 0, 1}}
	ofResult = [][]float64{{1, 1, 1, 0}, {0, 1, -1, 1}}
)

func transposed(m [][]float64) [][]float64 {
	t := make([][]float64, len(m[0]))
	for i := range t {
		for _, row := range m {
			t[i] = append(t[i], row[i])
		}
	}
	return t
}

// sandwich emits a kernel for the Winograd transform m·x·mᵀ, where m is constant and x is a small matrix whose
// elements are SIMD vectors. If least is set, the kernel clamps its results to the lower bound in its argument
// struct, which implements ReLU.
func (w *writer) sandwich(name string, m [][]float64, least bool) {
	w.start(name, "multiplies small matrices of vectors from both sides.")
	var half, floor reg.VecVirtual
	if slices.ContainsFunc(m, func(row []float64) bool { return slices.Contains(row, .5) }) {
		bits, x := w.GP32(), w.XMM()
		half = w.Vector()
		w.MOVL(operand.U32(math.Float32bits(.5)), bits)
		w.VMOVD(bits, x)
		w.VBROADCASTSS(x, half)
	}
	if least {
		floor = w.Vector()
		w.VBROADCASTSS(w.At(sandwichLeast), floor)
	}
	fromRow, toRow := w.Word(sandwichFromRow), w.Word(sandwichToRow)
	rows := []reg.GPVirtual{w.Word(sandwichFrom)}
	for range len(m[0]) - 1 {
		next := w.GP64()
		w.LEAQ(operand.Mem{Base: rows[len(rows)-1], Index: fromRow, Scale: 1}, next)
		rows = append(rows, next)
	}
	from, to := w.columns(sandwichFromCol, len(m[0])), w.columns(sandwichToCol, len(m))
	start, count := w.Word(sandwichTo), w.Word(sandwichVectors)
	w.Label("vector")
	row := w.GP64()
	w.MOVQ(start, row)
	for i, left := range m {
		if i > 0 {
			w.ADDQ(toRow, row)
		}
		mixed := make([]reg.VecVirtual, len(m[0]))
		for j := range mixed {
			mixed[j] = w.combine(left, half, func(k int) operand.Op { return from(rows[k], j) })
		}
		for j, right := range m {
			v := w.combine(right, half, func(k int) operand.Op { return mixed[k] })
			if least {
				w.VMAXPS(v, floor, v) // this operand order propagates NaN
			}
			w.VMOVUPS(v, to(row, j))
		}
	}
	for _, r := range append(rows, start) {
		w.ADDQ(operand.U8(w.Width), r)
	}
	w.DECQ(count)
	w.JNZ(operand.LabelRef("vector"))
	w.End()
}

// columns returns a function that gives the address of element j of a matrix row. A row has n elements, at most 4.
// field is the offset, in the kernel's argument struct, of the stride between them.
func (w *writer) columns(field, n int) func(row reg.GPVirtual, j int) operand.Mem {
	step := w.Word(field)
	thrice := w.GP64()
	if n > 3 {
		w.LEAQ(operand.Mem{Base: step, Index: step, Scale: 2}, thrice)
	}
	return func(row reg.GPVirtual, j int) operand.Mem {
		return [...]operand.Mem{{Base: row}, {Base: row, Index: step, Scale: 1}, {Base: row, Index: step, Scale: 2}, {Base: row, Index: thrice, Scale: 1}}[j]
	}
}

// combine emits a linear combination of vectors. Each factor is 0, ±1 or ±½.
func (w *writer) combine(factors []float64, half reg.VecVirtual, of func(k int) operand.Op) reg.VecVirtual {
	sum := w.Vector()
	begun := false
	add := func(factor float64) {
		for k, f := range factors {
			switch {
			case f != factor:
			case !begun:
				w.VMOVUPS(of(k), sum)
				begun = true
			case f > 0:
				w.VADDPS(of(k), sum, sum)
			default:
				w.VSUBPS(of(k), sum, sum)
			}
		}
	}
	add(.5)
	add(-.5)
	if begun {
		w.VMULPS(half, sum, sum)
	}
	add(1)
	add(-1)
	return sum
}

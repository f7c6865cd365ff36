package main

import (
	"fmt"

	"github.com/mmcloughlin/avo/gotypes"
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"

	"github.com/gorun-ml/gorun/kernels/internal/assembly"
)

type (
	vector      = reg.VecVirtual
	instruction = func(...operand.Op)
)

// The predicates of VCMPPS and VCMPPD.
const (
	less     operand.U8 = 1
	notEqual operand.U8 = 12 // false for NaN
)

// updateSignature repeats the fields of fused.coefficients. Package fused compiles only if they match.
const updateSignature = `func(c *struct {
	rate, l1, l2, perBatch, low, high, beta1, fresh1, beta2, fresh2, unbias1, unbias2, epsilon, one, tiny float%[1]d
	useL1, useL2, useBatch, useClip bool
}, weights, grad, m, v *float%[1]d, n int)`

// writer emits kernels for float32 or float64 elements.
type writer struct {
	assembly.Writer
	bits         int  // per element
	widen        bool // float32 products, quotients and roots are computed in float64
	labels       int
	coefficients gotypes.Component
	elements     map[string]operand.Mem // the current vector of each slice
}

// update emits a solver's kernel. change emits the change of one vector of weights.
func (w *writer) update(name string, change func() vector) {
	w.Begin(fmt.Sprint(name, w.bits), fmt.Sprintf(updateSignature, w.bits), "updates n elements, a positive multiple of the number of lanes.")
	w.coefficients = w.Dereference(w.Param("c"))
	i, n := w.GP64(), w.Argument("n")
	w.elements = map[string]operand.Mem{}
	for _, slice := range []string{"weights", "grad", "m", "v"} {
		w.elements[slice] = operand.Mem{Base: w.Argument(slice), Index: i, Scale: uint8(w.bits / 8)}
	}
	w.XORQ(i, i)
	w.Label("next")
	w.store(w.plus(change(), w.load("weights")), "weights")
	w.store(w.zero(), "grad")
	w.ADDQ(operand.I32(8*w.Width/w.bits), i)
	w.CMPQ(i, n)
	w.JB(operand.LabelRef("next"))
	w.End()
}

// option emits x = value(), to be run if the given flag of the coefficients is set.
func (w *writer) option(flag string, x vector, value func() vector) {
	w.labels++
	skip := fmt.Sprint("skip", w.labels)
	w.CMPB(w.Address(w.coefficients.Field(flag)), operand.U8(0))
	w.JE(operand.LabelRef(skip))
	w.VMOVAPS(value(), x)
	w.Label(skip)
}

// constant broadcasts a coefficient. That is a plain load, and there are too many coefficients to keep in registers.
func (w *writer) constant(name string) vector {
	return w.unary(w.pick(w.VBROADCASTSS, w.VBROADCASTSD), w.Address(w.coefficients.Field(name)))
}

func (w *writer) load(slice string) vector     { return w.unary(w.VMOVUPS, w.elements[slice]) }
func (w *writer) store(x vector, slice string) { w.VMOVUPS(x, w.elements[slice]) }

func (w *writer) zero() vector {
	x := w.Vector()
	w.Zero(x)
	return x
}

func (w *writer) unary(op instruction, x operand.Op) vector {
	result := w.Vector()
	op(x, result)
	return result
}

// pick returns the instruction for the type of the elements.
func (w *writer) pick(single, double instruction) instruction {
	if w.bits == 32 {
		return single
	}
	return double
}

// Go assembly lists the second operand first.

func (w *writer) plus(x, y vector) vector  { return w.Binary(w.pick(w.VADDPS, w.VADDPD), y, x) }
func (w *writer) minus(x, y vector) vector { return w.Binary(w.pick(w.VSUBPS, w.VSUBPD), y, x) }
func (w *writer) times(x, y vector) vector { return w.compute(w.VMULPS, w.VMULPD, y, x) }
func (w *writer) over(x, y vector) vector  { return w.compute(w.VDIVPS, w.VDIVPD, y, x) }
func (w *writer) root(x vector) vector     { return w.compute(w.VSQRTPS, w.VSQRTPD, x) }

func (w *writer) scaled(x vector, coefficient string) vector {
	return w.times(x, w.constant(coefficient))
}

package main

import "github.com/mmcloughlin/avo/operand"

// avoidingDenormals wraps change so that float32 vectors with a tiny moment are computed in float64.
//
// The moment of a weight whose gradient has become zero, as behind a dead ReLU, decays to a denormal and stays there.
// Intel CPUs multiply and divide denormals in microcode, but convert them at full speed. The results are the same:
// float64 has over twice the digits of float32, so a product, quotient or root may be rounded twice.
func (w *writer) avoidingDenormals(change func() vector) func() vector {
	if w.bits == 64 {
		return change
	}
	return func() vector {
		result, isTiny := w.Vector(), w.Vector()
		magnitude := w.Binary(w.VPSRLD, operand.U8(1), w.Binary(w.VPSLLD, operand.U8(1), w.load("m")))
		w.VCMPPS(less, w.constant("tiny"), magnitude, isTiny)
		w.VPTEST(isTiny, magnitude) // zeros are not slow
		w.JZ(operand.LabelRef("normal"))
		w.widen = true
		w.VMOVAPS(change(), result)
		w.widen = false
		w.JMP(operand.LabelRef("apply"))
		w.Label("normal")
		w.VMOVAPS(change(), result)
		w.Label("apply")
		return result
	}
}

// compute emits an operation that is slow on denormals. If w.widen is set, it computes each half of the vector in
// float64 and rounds it to float32.
func (w *writer) compute(single, double instruction, inputs ...operand.Op) vector {
	result := w.Vector()
	if !w.widen {
		w.pick(single, double)(append(inputs, result)...)
		return result
	}
	var lows, highs []operand.Op
	for _, x := range inputs {
		upper := w.XMM()
		w.VEXTRACTF128(operand.U8(1), x, upper)
		lows = append(lows, w.unary(w.VCVTPS2PD, x.(vector).AsX()))
		highs = append(highs, w.unary(w.VCVTPS2PD, upper))
	}
	low, high := w.Vector(), w.Vector()
	double(append(lows, low)...)
	double(append(highs, high)...)
	w.VCVTPD2PSY(low, low.AsX())
	w.VCVTPD2PSY(high, high.AsX())
	w.VINSERTF128(operand.U8(1), high.AsX(), low, result)
	return result
}

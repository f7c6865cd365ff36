package main

import (
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// An operation emits the instructions for one elementwise reduction, such as a sum or a maximum, of the vectors x
// and y. It returns the result's register. Any constants that it needs were loaded into registers when it was
// created.
type operation func(x, y reg.VecVirtual) reg.VecVirtual

// operations holds the reductions of one element type. Each function emits its constants and returns the operation.
// A nil function means that another type's kernel is used.
type operations struct {
	name                   string
	sum, product, min, max func() operation
	load                   func(m operand.Mem) reg.VecVirtual
	store                  func(v reg.VecVirtual, m operand.Mem)
	step                   int // bytes per load
}

// folds emits the reductions for all types. uint8 shares the wrapping sum and product of int8.
func (w *writer) folds() {
	float32s := operations{
		name: "Float32", step: w.Width, load: w.load, store: w.store,
		sum: w.sum32, product: w.product32, min: w.min32, max: w.max32,
	}
	float16s := float32s
	float16s.name, float16s.step = "Float16", w.Width/2
	float16s.load, float16s.store = w.loadF16, w.storeF16
	bfloat16s := float32s
	bfloat16s.name = "BFloat16"
	bfloat16s.sum, bfloat16s.product = w.pairs(w.sum32), w.pairs(w.product32)
	bfloat16s.min, bfloat16s.max = w.pairs(w.min32), w.pairs(w.max32)
	simple := func(instruction func(...operand.Op)) func() operation {
		return func() operation {
			return func(x, y reg.VecVirtual) reg.VecVirtual { return w.Binary(instruction, y, x) }
		}
	}
	for _, o := range []operations{
		float32s,
		{name: "Float64", sum: w.sum64, product: w.product64, min: w.min64, max: w.max64},
		float16s,
		bfloat16s,
		{name: "Int8", sum: simple(w.VPADDB), product: w.productInt8, min: simple(w.VPMINSB), max: simple(w.VPMAXSB)},
		{name: "Int32", sum: simple(w.VPADDD), product: simple(w.VPMULLD), min: simple(w.VPMINSD), max: simple(w.VPMAXSD)},
		{name: "Int64", sum: simple(w.VPADDQ), product: w.productInt64, min: w.minInt64, max: w.maxInt64},
		{name: "Uint8", min: simple(w.VPMINUB), max: simple(w.VPMAXUB)},
	} {
		if o.load == nil {
			o.step, o.load, o.store = w.Width, w.load, w.store
		}
		w.fold("sum", o, o.sum)
		w.fold("product", o, o.product)
		w.fold("min", o, o.min)
		w.fold("max", o, o.max)
	}
}

func (w *writer) fold(op string, o operations, make func() operation) {
	if make == nil {
		return
	}
	w.Begin(op+o.name, "func(dst, a, b *byte, n int)", "reduces n bytes, a multiple of the vector size.")
	dst, a, b := w.pointer("dst", o.step), w.pointer("a", o.step), w.pointer("b", o.step)
	combine := make()
	w.loop(o.step, []pointer{dst, a, b}, func(i int) {
		o.store(combine(o.load(a.at(i)), o.load(b.at(i))), dst.at(i))
	})
	w.End()
}

const (
	quietNaN32 = 0x7FC0_0000
	quietNaN64 = 0x7FF8_0000_0000_0000
)

func (w *writer) sum32() operation     { return w.canonical32(w.VADDPS) }
func (w *writer) product32() operation { return w.canonical32(w.VMULPS) }
func (w *writer) sum64() operation     { return w.canonical64(w.VADDPD) }
func (w *writer) product64() operation { return w.canonical64(w.VMULPD) }

// canonical32 wraps an instruction so that every NaN result becomes the canonical quiet NaN.
func (w *writer) canonical32(instruction func(...operand.Op)) operation {
	nan := w.constant32(quietNaN32)
	return func(x, y reg.VecVirtual) reg.VecVirtual {
		v := w.Binary(instruction, y, x)
		return w.unlessNaN32(v, v, v, nan)
	}
}

func (w *writer) canonical64(instruction func(...operand.Op)) operation {
	nan := w.constant64(quietNaN64)
	return func(x, y reg.VecVirtual) reg.VecVirtual {
		v := w.Binary(instruction, y, x)
		return w.unlessNaN64(v, v, v, nan)
	}
}

// VMINPS returns its second source (in Intel's order) if both sources are zeros or one is a NaN. Apart from NaNs,
// the two operand orders can therefore differ only in the sign of a zero. ORing the two minima gives -0, and ANDing
// the two maxima gives +0. NaNs are blended in at the end.

func (w *writer) min32() operation { return w.bothWays32(w.VMINPS, w.or) }
func (w *writer) max32() operation { return w.bothWays32(w.VMAXPS, w.and) }
func (w *writer) min64() operation { return w.bothWays64(w.VMINPD, w.or) }
func (w *writer) max64() operation { return w.bothWays64(w.VMAXPD, w.and) }

func (w *writer) bothWays32(instruction func(...operand.Op), join func(x, y operand.Op) reg.VecVirtual) operation {
	nan := w.constant32(quietNaN32)
	return func(x, y reg.VecVirtual) reg.VecVirtual {
		v := join(w.Binary(instruction, x, y), w.Binary(instruction, y, x))
		return w.unlessNaN32(x, y, v, nan)
	}
}

func (w *writer) bothWays64(instruction func(...operand.Op), join func(x, y operand.Op) reg.VecVirtual) operation {
	nan := w.constant64(quietNaN64)
	return func(x, y reg.VecVirtual) reg.VecVirtual {
		v := join(w.Binary(instruction, x, y), w.Binary(instruction, y, x))
		return w.unlessNaN64(x, y, v, nan)
	}
}

// loadF16 widens half a vector of F16s to a vector of float32s.
func (w *writer) loadF16(m operand.Mem) reg.VecVirtual {
	v := w.Vector()
	w.VCVTPH2PS(m, v)
	return v
}

// storeF16 rounds to nearest even, regardless of the CPU's rounding mode.
func (w *writer) storeF16(v reg.VecVirtual, m operand.Mem) { w.VCVTPS2PH(operand.U8(0), v, m) }

// pairs turns an operation on float32s into an operation on BF16s.
func (w *writer) pairs(make func() operation) func() operation {
	return func() operation {
		combine, each := make(), w.bothOfPairs()
		return func(x, y reg.VecVirtual) reg.VecVirtual {
			return each(func(widen widening) reg.VecVirtual { return combine(widen(x), widen(y)) })
		}
	}
}

// A widening emits code that converts either the even or the odd bfloat16 elements of v to a vector of float32s.
type widening func(v reg.VecVirtual) reg.VecVirtual

// bothOfPairs returns a function that calls compute for the even and for the odd BF16s, as float32s, and packs the
// results into a vector of BF16s:
//
//	| odd  even | odd  even | …     a vector of BF16
//	| even    0 | even    0 | …     shifted up: half of them as float32
//	| odd     0 | odd     0 | …     masked: the other half
func (w *writer) bothOfPairs() func(compute func(widening) reg.VecVirtual) reg.VecVirtual {
	upper, one, bias := w.constant32(0xFFFF_0000), w.constant32(1), w.constant32(0x7FFF)
	return func(compute func(widening) reg.VecVirtual) reg.VecVirtual {
		even := compute(func(v reg.VecVirtual) reg.VecVirtual { return w.Binary(w.VPSLLD, operand.U8(16), v) })
		even = w.Binary(w.VPSRLD, operand.U8(16), w.roundBF16(even, one, bias))
		odd := compute(func(v reg.VecVirtual) reg.VecVirtual { return w.and(upper, v) })
		odd = w.and(upper, w.roundBF16(odd, one, bias))
		return w.or(even, odd)
	}
}

// roundBF16 rounds float32s so that their upper halves are the nearest BF16s, ties to even. It is correct for a NaN
// only if the lower half has no payload bits.
func (w *writer) roundBF16(v, one, bias reg.VecVirtual) reg.VecVirtual {
	last := w.and(one, w.Binary(w.VPSRLD, operand.U8(16), v))
	return w.Binary(w.VPADDD, w.Binary(w.VPADDD, bias, last), v)
}

// productInt8 returns the elementwise multiplication of int8 vectors. x86 has no 8-bit vector multiplication, so it
// uses two 16-bit ones: one for the even bytes and one for the odd bytes.
func (w *writer) productInt8() operation {
	lower := w.constant32(0x00FF_00FF)
	eight := operand.U8(8)
	return func(x, y reg.VecVirtual) reg.VecVirtual {
		even := w.and(lower, w.Binary(w.VPMULLW, y, x))
		odd := w.Binary(w.VPMULLW, w.Binary(w.VPSRLW, eight, y), w.Binary(w.VPSRLW, eight, x))
		return w.or(even, w.Binary(w.VPSLLW, eight, odd))
	}
}

// productInt64 multiplies 32-bit halves: x·y = xl·yl + 2³²(xl·yh + xh·yl) modulo 2⁶⁴. AVX-512 has a dedicated
// instruction, but it is no faster on most CPUs.
func (w *writer) productInt64() operation {
	half := operand.U8(32)
	return func(x, y reg.VecVirtual) reg.VecVirtual {
		low := w.Binary(w.VPMULUDQ, y, x)
		cross := w.Binary(w.VPADDQ,
			w.Binary(w.VPMULUDQ, w.Binary(w.VPSRLQ, half, y), x),
			w.Binary(w.VPMULUDQ, w.Binary(w.VPSRLQ, half, x), y))
		return w.Binary(w.VPADDQ, low, w.Binary(w.VPSLLQ, half, cross))
	}
}

// AVX2 has no int64 minimum instruction, so minInt64 compares and blends.

func (w *writer) minInt64() operation {
	return func(x, y reg.VecVirtual) reg.VecVirtual {
		if w.Wide() {
			return w.Binary(w.VPMINSQ, y, x)
		}
		greater, v := w.Binary(w.VPCMPGTQ, y, x), w.Vector()
		w.VBLENDVPD(greater, y, x, v)
		return v
	}
}

func (w *writer) maxInt64() operation {
	return func(x, y reg.VecVirtual) reg.VecVirtual {
		if w.Wide() {
			return w.Binary(w.VPMAXSQ, y, x)
		}
		greater, v := w.Binary(w.VPCMPGTQ, y, x), w.Vector()
		w.VBLENDVPD(greater, x, y, v)
		return v
	}
}

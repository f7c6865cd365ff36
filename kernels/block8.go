package kernels

import (
	"fmt"
	"math"
)

// A Block8 block holds 31 8-bit values, followed by their shared exponent:
//
//	byte 0 … 30   q, from -128 to 127
//	byte 31       e
//	number        q · 2^(e-127), or 0 where e is 0
//
// The exponent is chosen so that the largest magnitude uses all 8 bits. This is block floating point as in MXINT8
// (OCP Microscaling Formats Specification 1.0, 2023), but a block is 32 bytes in total, which suits vector
// instructions.
const (
	blockNumbers = 31
	blockBytes   = blockNumbers + 1
)

// Bytes returns the size in bytes of a vector of type t that holds n values.
func (t Type) Bytes(n int) int {
	if t == Block8 {
		n = (n + blockNumbers - 1) / blockNumbers
	}
	return n * t.Size()
}

// convertBlocks implements Convert from or to Block8.
func convertBlocks(dst, src Vector) {
	numbers, blocks := dst, src
	if dst.Type == Block8 {
		numbers, blocks = src, dst
	}
	if numbers.Type != Float32 || len(blocks.Bytes) != Block8.Bytes(numbers.Len()) {
		panic(fmt.Sprintf("kernels: convert of %d bytes of %s to %d bytes of %s: want float32, and one block per %d values",
			len(src.Bytes), src.Type, len(dst.Bytes), dst.Type, blockNumbers))
	}
	x, p := view[float32](numbers.Bytes), blocks.Bytes
	whole := len(x) / blockNumbers
	rest := x[whole*blockNumbers:]
	var last [blockNumbers]float32
	if dst.Type == Block8 {
		active.toBlocks(p[:whole*blockBytes], x)
		if copy(last[:], rest) > 0 {
			toBlock(p[whole*blockBytes:], &last)
		}
		return
	}
	active.fromBlocks(x, p[:whole*blockBytes])
	if len(rest) > 0 {
		fromBlock(&last, p[whole*blockBytes:])
		copy(rest, last[:])
	}
}

func toBlocks(dst []byte, src []float32) {
	for ; len(dst) > 0; dst, src = dst[blockBytes:], src[blockNumbers:] {
		toBlock(dst, (*[blockNumbers]float32)(src))
	}
}

func fromBlocks(dst []float32, src []byte) {
	for ; len(src) > 0; dst, src = dst[blockNumbers:], src[blockBytes:] {
		fromBlock((*[blockNumbers]float32)(dst), src)
	}
}

// lowest is the underflow threshold of Block8, as a biased float32 exponent. A block decodes to all zeros if the
// exponent of its largest value is at or below it.
const lowest = 6

// toBlock encodes 31 float32 values as one Block8 block, rounding to nearest even. A non-finite value is stored as
// -128, and the block gets an exponent so large that fromBlock decodes that as infinite. In such a block, even the
// largest finite float32 keeps only 6 bits of precision.
func toBlock(dst []byte, x *[blockNumbers]float32) {
	var most uint32
	for _, v := range x {
		most = max(most, math.Float32bits(v)&^(1<<31))
	}
	e := max(most>>23, lowest)
	factor := math.Float32frombits((254 + lowest - e) << 23)
	dst = dst[:blockBytes]
	for i, v := range x {
		v *= factor
		if v < 128 && v >= -128 {
			const units = 0x1.8p23 // adding this rounds to an integer and leaves it in the low mantissa bits
			dst[i] = byte(math.Float32bits(min(v, 127) + units))
		} else {
			dst[i] = 0x80
		}
	}
	dst[blockNumbers] = byte(e - lowest)
}

func fromBlock(dst *[blockNumbers]float32, p []byte) {
	p = p[:blockBytes]
	unit := math.Float32frombits(uint32(p[blockNumbers]) << 23)
	for i := range dst {
		dst[i] = float32(int8(p[i])) * unit
	}
}

// sumBlocks stores the elementwise sum of the Block8 vectors a and b in dst. It adds each pair of blocks in float32
// and encodes the sums as a new block.
func sumBlocks(dst, a, b []byte) {
	var x, y [blockNumbers]float32
	for at := 0; at < len(dst); at += blockBytes {
		fromBlock(&x, a[at:])
		fromBlock(&y, b[at:])
		for i := range x {
			x[i] += y[i]
		}
		toBlock(dst[at:], &x)
	}
}

// divideBlocks implements Divide for Block8.
func divideBlocks(p []byte, n int) {
	var x [blockNumbers]float32
	for ; len(p) > 0; p = p[blockBytes:] {
		fromBlock(&x, p)
		for i := range x {
			x[i] /= float32(n)
		}
		toBlock(p, &x)
	}
}

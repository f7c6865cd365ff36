package kernels

import "fmt"

// Convert converts src to dst's type. It converts between any two float types, and rounds to nearest even if dst is
// narrower. Values that are too large become infinite, and a NaN becomes a quiet NaN. If the types are equal,
// Convert copies. The vectors must have the same length and must not overlap.
//
// Float32 also converts to and from Block8. Type.Bytes returns the size of a Block8 vector. The error of each value
// is at most 1/128 of the largest magnitude in its block.
func Convert(dst, src Vector) {
	if dst.Type != src.Type && (dst.Type == Block8 || src.Type == Block8) {
		convertBlocks(dst, src)
		return
	}
	if dst.Len() != src.Len() {
		panic(fmt.Sprintf("kernels: convert of %d elements of %s to %d of %s: want equal lengths", src.Len(), src.Type, dst.Len(), dst.Type))
	}
	if dst.Type == src.Type {
		copy(dst.Bytes, src.Bytes)
		return
	}
	if dst.Type > BFloat16 || src.Type > BFloat16 {
		panic(fmt.Sprintf("kernels: convert of %s to %s: only float types can be converted", src.Type, dst.Type))
	}
	if dst.Len() > 0 {
		active.convert[dst.Type][src.Type](dst.Bytes, src.Bytes)
	}
}

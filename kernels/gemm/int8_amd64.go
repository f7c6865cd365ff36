package gemm

import "unsafe"

// quantizeWhole is like quantize, but does no padding: x must have groupSize values for each element of dst, and
// dst must not be empty.
func (l *level) quantizeWhole(dst []group, x []float32, limit float32) {
	if l.kind == portable {
		plainQuantize(dst, x, limit)
		return
	}
	quantizeAVX2((*byte)(unsafe.Pointer(&dst[0])), &x[0], len(dst), limit, minScale)
}

// runInt8 runs the kernel for an Int8Matrix. CPUs with AVX-512 run the AVX2 code.
func (l *level) runInt8(t *int8Tile) {
	if l.kind == portable {
		t.plain()
		return
	}
	int8TileAVX2((*byte)(unsafe.Pointer(t)))
}

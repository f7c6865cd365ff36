package gemm

import (
	"unsafe"

	"golang.org/x/sys/cpu"
)

// quantizeWhole is like quantize, but does no padding: x must have groupSize values for each element of dst, and
// dst must not be empty.
func (l *level) quantizeWhole(dst []group, x []float32, limit float32) {
	if l.kind == portable {
		plainQuantize(dst, x, limit)
		return
	}
	quantizeAVX2((*byte)(unsafe.Pointer(&dst[0])), &x[0], len(dst), limit, minScale)
}

// runInt8 runs the kernel for an Int8Matrix. CPUs that have AVX-512 without VNNI run the AVX2 code.
func (l *level) runInt8(t *int8Tile) {
	switch {
	case l.kind == portable:
		t.plain()
	case l.kind >= avx512 && cpu.X86.HasAVX512VNNI:
		int8TileAVX512((*byte)(unsafe.Pointer(t)))
	default:
		int8TileAVX2((*byte)(unsafe.Pointer(t)))
	}
}

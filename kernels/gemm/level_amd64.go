package gemm

import (
	"unsafe"

	"golang.org/x/sys/cpu"

	"github.com/gorun-ml/gorun/internal/sys/processor"
)

//go:generate go run ./asm

func supported() []*level {
	all := []*level{inGo}
	if processor.Widest() >= processor.AVX2 {
		all = append(all, &level{name: "avx2", lanes: 8, rows: 6, vectors: 2, kind: avx2})
	}
	if processor.Widest() >= processor.AVX512 {
		all = append(all, &level{name: "avx512", lanes: 16, rows: 8, vectors: 3, kind: avx512})
	}
	return all
}

// paired is the kernel implementation that multiplies pairs of bfloat16 values (AVX512-BF16), or nil if the CPU
// does not support that.
var paired = func() *level {
	if !cpu.X86.HasAVX512BF16 || fastest.kind != avx512 {
		return nil
	}
	l := *fastest
	l.name, l.kind = "bfloat16", bfloat16
	return &l
}()

// run computes one tile of C with the kernel for l's instruction set. It dispatches with a switch because an
// indirect call would make every tile escape to the heap.
func (l *level) run(t *tile) {
	switch l.kind {
	case bfloat16:
		tileBFloat16((*byte)(unsafe.Pointer(t)))
	case avx512:
		tileAVX512((*byte)(unsafe.Pointer(t)))
	case avx2:
		tileAVX2((*byte)(unsafe.Pointer(t)))
	default:
		t.plain()
	}
}

// turn transposes a block of src into dst. The block has one row per SIMD lane, and its number of columns is 4
// times the parameter fours. dstStep and srcStep are row strides in elements.
func (l *level) turn(dst, src []float32, dstStep, srcStep, fours int) {
	if l.kind >= avx512 {
		turnAVX512(&dst[0], &src[0], 4*dstStep, 4*srcStep, fours)
		return
	}
	turnAVX2(&dst[0], &src[0], 4*dstStep, 4*srcStep, fours)
}

// copyRows copies rows of whole vectors. dstStep and srcStep are row strides in elements.
func (l *level) copyRows(dst, src []float32, dstStep, srcStep, rows, vectors int) {
	if l.kind >= avx512 {
		copyRowsAVX512(&dst[0], &src[0], 4*dstStep, 4*srcStep, rows, vectors)
		return
	}
	copyRowsAVX2(&dst[0], &src[0], 4*dstStep, 4*srcStep, rows, vectors)
}

// widenRows converts rows of whole vectors from bfloat16 to float32.
func widenRows(dst []float32, src []uint16, dstStep, srcStep, rows, vectors int) {
	widenRowsAVX2(&dst[0], &src[0], 4*dstStep, 2*srcStep, rows, vectors)
}

func (s *strip) sweep() { sweepAVX2((*byte)(unsafe.Pointer(s))) }
func (s *strip) dots()  { dotsAVX2((*byte)(unsafe.Pointer(s))) }

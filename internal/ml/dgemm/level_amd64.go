package dgemm

import (
	"unsafe"

	"github.com/gorun-ml/gorun/internal/sys/processor"
)

func supported() []*level {
	var all []*level
	if processor.Widest() >= processor.AVX2 {
		all = append(all, &level{name: "avx2", lanes: 4, rows: 6, width: 8})
	}
	if processor.Widest() >= processor.AVX512 {
		all = append(all, &level{name: "avx512", avx512: true, lanes: 8, rows: 8, width: 24})
	}
	return all
}

// run computes one tile of C. An indirect call would make t escape to the heap.
func (l *level) run(t *tile) {
	if l.avx512 {
		tileAVX512((*byte)(unsafe.Pointer(t)))
		return
	}
	tileAVX2((*byte)(unsafe.Pointer(t)))
}

// turn transposes l.lanes rows and 2·pairs columns of src into dst. Strides are in elements.
func (l *level) turn(dst, src []float64, dstStride, srcStride, pairs int) {
	if l.avx512 {
		turnAVX512(&dst[0], &src[0], 8*dstStride, 8*srcStride, pairs)
		return
	}
	turnAVX2(&dst[0], &src[0], 8*dstStride, 8*srcStride, pairs)
}

// copyRows copies rows of whole vectors. Strides are in elements.
func (l *level) copyRows(dst, src []float64, dstStride, srcStride, rows, vectors int) {
	if l.avx512 {
		copyRowsAVX512(&dst[0], &src[0], 8*dstStride, 8*srcStride, rows, vectors)
		return
	}
	copyRowsAVX2(&dst[0], &src[0], 8*dstStride, 8*srcStride, rows, vectors)
}

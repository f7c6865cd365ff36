package conv

import (
	"unsafe"

	"github.com/gorun-ml/gorun/internal/sys/processor"
)

//go:generate go run ./asm

func supported() []*level {
	all := []*level{inGo}
	add := func(l level, rows, vectors int) {
		l.filter.rows, l.filter.vectors = rows, vectors
		all = append(all, &l)
	}
	if processor.Widest() >= processor.AVX2 {
		add(level{name: "avx2", lanes: 8, rows: 6, vectors: 2, kind: avx2}, 4, 3)
	}
	if processor.Widest() >= processor.AVX512 {
		add(level{name: "avx512", lanes: 16, rows: 8, vectors: 3, kind: avx512}, 6, 4)
	}
	return all
}

// image computes one output tile of a convolution with the kernel for l's instruction set. It dispatches with a
// switch because an indirect call would make every tile escape to the heap. The methods below do the same.
func (l *level) image(t *tile) {
	switch l.kind {
	case avx512:
		imageAVX512((*byte)(unsafe.Pointer(t)))
	case avx2:
		imageAVX2((*byte)(unsafe.Pointer(t)))
	default:
		t.plain()
	}
}

func (l *level) gradient(t *filterTile) {
	switch l.kind {
	case avx512:
		gradientAVX512((*byte)(unsafe.Pointer(t)))
	case avx2:
		gradientAVX2((*byte)(unsafe.Pointer(t)))
	default:
		t.plain()
	}
}

// square transposes one small block with the assembly kernel for l's instruction set. It must not be called for the
// pure Go implementation.
func (l *level) square(q *square) {
	if l.kind == avx512 {
		transposeAVX512((*byte)(unsafe.Pointer(q)))
	} else {
		transposeAVX2((*byte)(unsafe.Pointer(q)))
	}
}

func (l *level) input(s *sandwich) {
	if l.kind == avx512 {
		inputAVX512((*byte)(unsafe.Pointer(s)))
	} else {
		inputAVX2((*byte)(unsafe.Pointer(s)))
	}
}

func (l *level) filterMatrix(s *sandwich) {
	if l.kind == avx512 {
		filterAVX512((*byte)(unsafe.Pointer(s)))
	} else {
		filterAVX2((*byte)(unsafe.Pointer(s)))
	}
}

func (l *level) result(s *sandwich) {
	if l.kind == avx512 {
		resultAVX512((*byte)(unsafe.Pointer(s)))
	} else {
		resultAVX2((*byte)(unsafe.Pointer(s)))
	}
}

func (l *level) spread(s *sandwich) {
	if l.kind == avx512 {
		spreadAVX512((*byte)(unsafe.Pointer(s)))
	} else {
		spreadAVX2((*byte)(unsafe.Pointer(s)))
	}
}

func (l *level) gather(s *sandwich) {
	if l.kind == avx512 {
		gatherAVX512((*byte)(unsafe.Pointer(s)))
	} else {
		gatherAVX2((*byte)(unsafe.Pointer(s)))
	}
}

package kernels

import (
	"unsafe"

	"golang.org/x/sys/cpu"

	"github.com/gorun-ml/gorun/internal/sys/processor"
)

//go:generate go run ./asm

// assembly holds the generated kernels for vectors of width bytes.
type assembly struct {
	name       string
	width      int
	folds      [Average][Block8 + 1]func(dst, a, b *byte, n int)
	scale      [BFloat16 + 1]func(dst *byte, n int, by float64)
	divide     [BFloat16 + 1]func(dst *byte, n int, by float64)
	convert    [BFloat16 + 1][BFloat16 + 1]func(dst, src *byte, n int)
	toBlocks   func(dst *byte, src *float32, n int)
	fromBlocks func(dst *float32, src *byte, n int)
	magnitude  func(src *byte, n int) uint32
	checksum   func(crc uint32, src *byte, n int) uint32 // needs VPCLMULQDQ
	stream     func(dst, src *byte, n int)
}

func supported() []*level {
	portable := portable()
	all := []*level{portable.finish()}
	if processor.Widest() >= processor.AVX2 {
		all = append(all, avx2.over(portable))
	}
	if processor.Widest() >= processor.AVX512 {
		all = append(all, avx512.over(portable))
	}
	return all
}

// over returns a copy of the kernel set l in which the assembly kernels in s take precedence. The assembly
// processes only whole SIMD vectors. l's kernels still handle the remaining elements, and operations that have no
// assembly.
func (s *assembly) over(l level) *level {
	l.name = s.name
	for op := Sum; op < Average; op++ {
		for t := Float32; t <= Block8; t++ {
			if f := s.folds[op][t]; f != nil {
				l.kernels[op][t] = s.kernel(f, t, l.kernels[op][t])
			}
		}
	}
	for t := Float32; t <= BFloat16; t++ {
		l.scale[t] = s.factor(s.scale[t], t, l.scale[t])
		l.divide[t] = s.factor(s.divide[t], t, l.divide[t])
		for from := Float32; from <= BFloat16; from++ {
			if f := s.convert[t][from]; f != nil {
				l.convert[t][from] = converter(f, t.Size(), from.Size(), l.convert[t][from])
			}
		}
	}
	l.toBlocks = func(dst []byte, src []float32) {
		if n := len(dst) / blockBytes; n > 0 {
			s.toBlocks(&dst[0], &src[0], n)
		}
	}
	l.fromBlocks = func(dst []float32, src []byte) {
		if n := len(src) / blockBytes; n > 0 {
			s.fromBlocks(&dst[0], &src[0], n)
		}
	}
	rest := l.magnitude
	l.magnitude = func(x []byte) uint32 {
		whole := len(x) &^ (chunk*4 - 1)
		most := rest(x[whole:])
		if whole > 0 {
			most = max(most, s.magnitude(&x[0], whole/4))
		}
		return most
	}
	l.stream = func(dst, src []byte) {
		before := min(int(-uintptr(unsafe.Pointer(unsafe.SliceData(dst)))&(line-1)), len(src))
		whole := (len(src) - before) &^ (line - 1)
		copy(dst, src[:before])
		if whole > 0 {
			s.stream(&dst[before], &src[before], whole)
		}
		copy(dst[before+whole:], src[before+whole:])
	}
	if cpu.X86.HasVPCLMULQDQ {
		tail := l.checksum
		l.checksum = func(crc uint32, p []byte) uint32 {
			if whole := len(p) &^ (checked - 1); whole > 0 {
				crc = ^s.checksum(^crc, &p[0], whole)
				p = p[whole:]
			}
			return tail(crc, p)
		}
	}
	return l.finish()
}

// line is the size of a cache line in bytes.
const line = 64

// checked is the number of bytes that the checksum kernel processes per iteration.
const checked = 256

// step returns how many bytes of input of type t a kernel processes per SIMD register. For Float16 that is half the
// register width, because the values are widened to float32. For Block8 it is one block.
func (s *assembly) step(t Type) int {
	switch t {
	case Float16:
		return s.width / 2
	case Block8:
		return blockBytes
	}
	return s.width
}

func (s *assembly) kernel(f func(dst, a, b *byte, n int), t Type, rest kernel) kernel {
	step := s.step(t)
	return func(dst, a, b []byte) {
		whole := len(dst) &^ (step - 1)
		if whole > 0 {
			f(&dst[0], &a[0], &b[0], whole)
		}
		if whole < len(dst) {
			rest(dst[whole:], a[whole:], b[whole:])
		}
	}
}

func (s *assembly) factor(f func(dst *byte, n int, by float64), t Type, rest func(dst []byte, by float64)) func(dst []byte, by float64) {
	step := s.step(t)
	return func(dst []byte, by float64) {
		whole := len(dst) &^ (step - 1)
		if whole > 0 {
			f(&dst[0], whole, by)
		}
		rest(dst[whole:], by)
	}
}

// chunk is the number of elements that the assembly kernels for type conversion and for the maximum absolute value
// process at a time.
const chunk = 16

func converter(f func(dst, src *byte, n int), to, from int, rest func(dst, src []byte)) func(dst, src []byte) {
	return func(dst, src []byte) {
		whole := len(dst) / to &^ (chunk - 1)
		if whole > 0 {
			f(&dst[0], &src[0], whole)
		}
		rest(dst[whole*to:], src[whole*from:])
	}
}

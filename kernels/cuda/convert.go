package cuda

import (
	"fmt"

	"github.com/gorun-ml/gorun/kernels"
)

// Convert computes dst = by·src and converts the result to dst's type, rounding like kernels.Convert. One of the
// two types must be kernels.Float32. The other may be Float32, Float16, BFloat16 or Block8.
func Convert(s *Stream, dst Pointer, to kernels.Type, src Pointer, from kernels.Type, by float32, n int) error {
	switch {
	case to == kernels.Float32 && from == kernels.Float32:
		return Scale(s, dst, src, by, n)
	case from == kernels.Float32 && (to == kernels.Float16 || to == kernels.BFloat16):
		return s.launch("narrow", s.over(n), at(dst), at(src), whether(to == kernels.BFloat16), number(by), size(n))
	case to == kernels.Float32 && (from == kernels.Float16 || from == kernels.BFloat16):
		return s.launch("widen", s.over(n), at(dst), at(src), whether(from == kernels.BFloat16), number(by), size(n))
	case from == kernels.Float32 && to == kernels.Block8:
		return s.launch("toBlocks", s.over(to.Bytes(n)), at(dst), at(src), number(by), size(n))
	case to == kernels.Float32 && from == kernels.Block8:
		return s.launch("fromBlocks", s.over(n), at(dst), at(src), number(by), size(n))
	}
	return fmt.Errorf("cannot convert %v to %v on a GPU", from, to)
}

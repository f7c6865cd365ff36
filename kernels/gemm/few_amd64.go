package gemm

import "unsafe"

// wideDots is like dots, for twice as many rows of B. It needs AVX-512.
func (s *strip) wideDots() { dotsAVX512((*byte)(unsafe.Pointer(s))) }

//go:build !amd64

package gemm

func supported() []*level { return []*level{inGo} }

// paired would be the kernel implementation that multiplies pairs of bfloat16 values. It is nil, because this
// architecture has none.
var paired *level

func roundRow(dst, src *float32, n int)            {}
func roundRows(dst, first, second *float32, n int) {}

func (l *level) run(t *tile) { t.plain() }

// The following functions are stubs for the amd64 assembly. The pure Go implementation never calls them.
func (l *level) turn(dst, src []float32, dstStep, srcStep, fours int) {}

func (l *level) copyRows(dst, src []float32, dstStep, srcStep, rows, vectors int) {}

func prefetchRows(src uintptr, step, rows, bytes int) {}

func widenRows(dst []float32, src []uint16, dstStep, srcStep, rows, vectors int) {}

func (s *strip) sweep() {}
func (s *strip) dots()  {}

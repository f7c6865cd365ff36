//go:build !amd64

package gemm

func supported() []*level { return []*level{inGo} }

// paired is nil, because this architecture has no kernel that multiplies bfloat16 values.
var paired *level

func roundRow(dst, src *float32, n int)            {}
func roundRows(dst, first, second *float32, n int) {}

func (l *level) run(t *tile) { t.plain() }

// The following stubs are never called at the portable level.
func (l *level) turn(dst, src []float32, dstStep, srcStep, fours int) {}

func (l *level) copyRows(dst, src []float32, dstStep, srcStep, rows int) {}

func widenRows(dst []float32, src []uint16, dstStep, srcStep, rows, vectors int) {}

func (s *strip) sweep() {}
func (s *strip) dots()  {}

//go:build !amd64

package dgemm

func supported() []*level { return nil }

// The following functions are stubs for the amd64 assembly. Without a level, nothing calls them.
func (l *level) run(t *tile) {}

func (l *level) turn(dst, src []float64, dstStride, srcStride, pairs int) {}

func (l *level) copyRows(dst, src []float64, dstStride, srcStride, rows, vectors int) {}

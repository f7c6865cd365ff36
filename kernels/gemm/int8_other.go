//go:build !amd64

package gemm

func (l *level) quantizeWhole(dst []group, x []float32, limit float32) { plainQuantize(dst, x, limit) }

func (l *level) runInt8(t *int8Tile) { t.plain() }

//go:build !amd64

package fused

func simd32(operands[float32], int, int) int    { return 0 }
func simd64(operands[float64], int, int) int    { return 0 }
func simdAddWidened([]float64, []float32) int   { return 0 }
func simdFinite([]float64) (n int, finite bool) { return 0, true }

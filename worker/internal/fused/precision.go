package fused

import (
	"math"
	"slices"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/kernels"
)

// conversion holds two slices of the same length.
type conversion struct {
	narrow []float32
	wide   []float64
}

// Narrow rounds from to float32 and stores it in to, which must be at least as long.
func Narrow(to []float32, from []float64) {
	parallel.For(len(from), parallel.Elements(len(from)), conversion{to[:len(from):len(to)], from}, narrowRange)
}

func narrowRange(c conversion, _ *parallel.Thread, first, end int) {
	for lo := first; lo < end; lo += maxPerCall {
		hi := min(lo+maxPerCall, end)
		kernels.Convert(kernels.Of(c.narrow[lo:hi]), kernels.Of(c.wide[lo:hi]))
	}
}

// Widen converts from to float64 and stores it in to, which must be at least as long.
func Widen(to []float64, from []float32) {
	parallel.For(len(from), parallel.Elements(len(from)), conversion{from, to[:len(from):len(to)]}, widenRange)
}

func widenRange(c conversion, _ *parallel.Thread, first, end int) {
	for lo := first; lo < end; lo += maxPerCall {
		hi := min(lo+maxPerCall, end)
		kernels.Convert(kernels.Of(c.wide[lo:hi]), kernels.Of(c.narrow[lo:hi]))
	}
}

// AddWidened adds from to the elements of to, which must be at least as long.
func AddWidened(to []float64, from []float32) {
	parallel.For(len(from), parallel.Elements(2*len(from)), conversion{from, to[:len(from):len(to)]}, addWidenedRange)
}

func addWidenedRange(c conversion, _ *parallel.Thread, first, end int) {
	for lo := first; lo < end; lo += maxPerCall {
		hi := min(lo+maxPerCall, end)
		to, from := c.wide[lo:hi], c.narrow[lo:hi]
		for i := simdAddWidened(to, from); i < len(from); i++ {
			to[i] += float64(from[i])
		}
	}
}

// Finite64 reports whether x has no NaN and no infinity.
func Finite64(x []float64) bool {
	for chunk := range slices.Chunk(x, maxPerCall) {
		n, finite := simdFinite(chunk)
		if !finite {
			return false
		}
		for _, v := range chunk[n:] {
			if math.IsNaN(v) || math.IsInf(v, 0) {
				return false
			}
		}
	}
	return true
}

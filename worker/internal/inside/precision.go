package inside

import "github.com/gorun-ml/gorun/worker/internal/fused"

// Narrow rounds from to float32 and stores it in to, which must be at least as long.
func Narrow(to []float32, from []float64) { fused.Narrow(to, from) }

// Widen converts from to float64 and stores it in to, which must be at least as long.
func Widen(to []float64, from []float32) { fused.Widen(to, from) }

// AddWidened adds from to the elements of to, which must be at least as long.
func AddWidened(to []float64, from []float32) { fused.AddWidened(to, from) }

// Finite64 reports whether x has no NaN and no infinity.
func Finite64(x []float64) bool { return fused.Finite64(x) }

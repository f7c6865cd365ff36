package vec

import (
	"math/rand/v2"
	"testing"

	"github.com/gorun-ml/gorun/internal/sys/parallel/paralleltest"
)

func TestSameBitsForAnyThreads(t *testing.T) {
	const width = 1001
	r := rand.New(rand.NewPCG(1, 2))
	x, y := make([]float32, 200*width), make([]float32, 200*width)
	for i := range x {
		x[i], y[i] = r.Float32()-0.5, r.Float32()
	}
	for name, f := range map[string]func(dst []float32){
		"GELU":         func(dst []float32) { GELU(dst, x) },
		"GELUGradient": func(dst []float32) { GELUGradient(dst, x, y) },
		"AddScaled":    func(dst []float32) { AddScaled(dst, x, 0.3) },
		"Affine":       func(dst []float32) { Affine(dst, x, 0.3, 0.7) },
		"AddRow":       func(dst []float32) { AddRow(dst, x, y[:width]) },
	} {
		paralleltest.SameBits(t, name, func() []float32 {
			dst := make([]float32, len(x))
			f(dst)
			return dst
		})
	}
}
